apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "dohle.name" . }}
  {{- include "dohle.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "dohle.selector" . | nindent 6 }}
