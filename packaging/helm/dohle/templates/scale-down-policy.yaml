{{- if .Values.scaleDown.admissionPolicy }}
{{- $policy := printf "%s.%s.scale-down" (include "dohle.name" .) .Release.Namespace }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $policy }}
  labels: {{- include "dohle.labels" . | nindent 4 }}
spec:
  matchConstraints:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: {{ .Release.Namespace | quote }}
    resourceRules:
      - apiGroups: [apps]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [statefulsets/scale]
        resourceNames: [{{ include "dohle.name" . }}]
  validations:
    # Zero stops the whole cluster, which needs no drain.
    - expression: "!has(object.spec.replicas) || object.spec.replicas == 0 || object.spec.replicas == {{ int .Values.replicas }}"
      message: change `replicas` with helm upgrade, which drains brokers before it removes them
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $policy }}
  labels: {{- include "dohle.labels" . | nindent 4 }}
spec:
  policyName: {{ $policy }}
  validationActions: [Deny]
{{- end }}
