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
  # Time for a restarted node's replicas to catch up before an update stops the next node.
  minReadySeconds: 30
  selector:
    matchLabels: {{- include "dohle.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "dohle.labels" . | nindent 8 }}
      annotations: {{- merge (deepCopy .Values.podAnnotations) $annotations | toYaml | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      imagePullSecrets: {{- toYaml .Values.imagePullSecrets | nindent 8 }}
      nodeSelector: {{- toYaml .Values.nodeSelector | nindent 8 }}
      tolerations: {{- toYaml .Values.tolerations | nindent 8 }}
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
          image: {{ required "set image to the image that you have built and pushed" .Values.image | quote }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          command: [/bin/bash, /etc/dohle/config/start.sh]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            {{- with .Values.rackLabel }}
            - name: RACK
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['{{ . }}']" } }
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
            httpGet: { path: /health, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 11
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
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
