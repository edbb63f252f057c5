{{- $monitor := .Values.metrics.podMonitor }}
{{- if $monitor.enabled }}
{{- if and .Values.secretName .Values.metrics.authentication (not $monitor.endpoint.basicAuth) }}
{{- fail "the metrics port needs a user: set scheme, tlsConfig and basicAuth in metrics.podMonitor.endpoint, or metrics.authentication=false" }}
{{- end }}
{{- $name := include "dohle.name" . }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- merge (include "dohle.labels" . | fromYaml) $monitor.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "dohle.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      {{- with omit $monitor.endpoint "relabelings" }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      relabelings:
        - { targetLabel: job, replacement: {{ $name }} }
        - { targetLabel: strimzi_io_cluster, replacement: {{ $name }} }
        - { targetLabel: strimzi_io_name, replacement: {{ $name }}-kafka }
        - { targetLabel: container, replacement: kafka }
        - { targetLabel: namespace, sourceLabels: [__meta_kubernetes_namespace] }
        - { targetLabel: kubernetes_pod_name, sourceLabels: [__meta_kubernetes_pod_name] }
        {{- with $monitor.endpoint.relabelings }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
