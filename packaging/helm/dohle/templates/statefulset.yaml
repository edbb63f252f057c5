{{- $annotations := dict "checksum/config" (include (print .Template.BasePath "/configmap.yaml") . | sha256sum) }}
{{- if or .Values.plaintext (not .Values.metrics.authentication) }}
{{- $annotations = merge $annotations (dict "prometheus.io/scrape" "true" "prometheus.io/port" "9404") }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "dohle.name" . }}
  labels: {{- include "dohle.labels" . | nindent 4 }}
spec:
  serviceName: {{ include "dohle.name" . }}-nodes
  replicas: {{ int .Values.replicas }}
  # The first node cannot become ready alone.
  podManagementPolicy: Parallel
  # Time for clients to find a restarted node before an update stops the next one.
  minReadySeconds: 10
  selector:
    matchLabels: {{- include "dohle.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "dohle.labels" . | nindent 8 }}
      annotations: {{- merge (deepCopy .Values.podAnnotations) $annotations | toYaml | nindent 8 }}
    spec:
      {{- include "dohle.podSettings" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
      {{- if .Values.oneNodePerHost }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "dohle.selector" . | nindent 18 }}
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "dohle.selector" . | nindent 14 }}
      containers:
        - name: dohle
          {{- include "dohle.containerSettings" . | nindent 10 }}
          command: [/bin/bash, /etc/dohle/config/start.sh]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            {{- with .Values.rackLabel }}
            - name: RACK
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['{{ . }}']" } }
            {{- end }}
            {{- if and .Values.external.type (not .Values.external.host) }}
            - name: HOST_IP
              valueFrom: { fieldRef: { fieldPath: status.hostIP } }
            {{- end }}
            # For the tools in `kubectl exec`.
            - name: DOHLE_BOOTSTRAP_SERVER
              value: localhost:9092
            {{- if .Values.secretName }}
            - name: DOHLE_COMMAND_CONFIG
              value: /var/lib/dohle/dohle-data/security/admin.properties
            {{- end }}
            {{- with .Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - { name: kafka, containerPort: 9092 }
            - { name: controller, containerPort: 9093 }
            - { name: metrics, containerPort: 9404 }
            {{- if .Values.external.type }}
            - { name: external, containerPort: 9094 }
            {{- end }}
          # An hour for log recovery, or for a majority of the controllers to start.
          startupProbe:
            tcpSocket: { port: kafka }
            periodSeconds: 2
            failureThreshold: 1800
          # Not /health: all nodes fail that when the majority is lost, and restarting them does not help.
          livenessProbe:
            tcpSocket: { port: kafka }
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /ready, port: metrics }
            periodSeconds: 5
            timeoutSeconds: 11
          lifecycle:
            # Also covers a pod that is deleted, which no disruption budget prevents.
            preStop:
              exec:
                command:
                  - /bin/bash
                  - -c
                  - dohle cluster can-stop --accept-unavoidable --id $((${POD_NAME##*-} + 1)) --wait-ms {{ div (mul .Values.terminationGracePeriodSeconds 2000) 3 }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/dohle }
            - { name: config, mountPath: /etc/dohle/config, readOnly: true }
            {{- if .Values.secretName }}
            - { name: secrets, mountPath: /etc/dohle/secrets, readOnly: true }
            {{- end }}
      volumes:
        - name: config
          configMap: { name: {{ include "dohle.name" . }} }
        {{- with .Values.secretName }}
        - name: secrets
          secret: { secretName: {{ quote . }} }
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
