apiVersion: v1
kind: Service
metadata:
  name: {{ include "dohle.name" . }}-nodes
  {{- include "dohle.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  # No node is ready before the controllers have found each other.
  publishNotReadyAddresses: true
  selector: {{- include "dohle.selector" . | nindent 4 }}
  ports:
    - { name: kafka, port: 9092 }
    - { name: controller, port: 9093 }
    - { name: metrics, port: 9404 }
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "dohle.name" . }}-bootstrap
  {{- include "dohle.metadata" . | nindent 2 }}
  annotations: {{ (.Values.service).annotations | default dict | toJson }}
spec:
  selector: {{- include "dohle.selector" . | nindent 4 }}
  ports:
    {{- range $name, $port := include "dohle.clientPorts" . | fromYaml }}
    - { name: {{ $name }}, port: {{ $port }}, targetPort: {{ $name }} }
    {{- end }}
---
# Its name resolves while any pod is ready and not terminating. That tells a stopping pod whether the whole cluster stops.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "dohle.name" . }}-ready
  {{- include "dohle.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  selector: {{- include "dohle.selector" . | nindent 4 }}
  ports:
    - { name: kafka, port: 9092 }
