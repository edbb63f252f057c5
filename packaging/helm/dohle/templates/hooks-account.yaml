{{- $name := include "dohle.name" . }}
{{- $metadata := include "dohle.hookMetadata" (dict "root" . "name" "hooks" "when" "pre" "weight" -2) }}
apiVersion: v1
kind: ServiceAccount
{{ $metadata }}
    {{- with (.Values.serviceAccount).annotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
automountServiceAccountToken: false
{{- with (lookup "v1" "ServiceAccount" .Release.Namespace (include "dohle.serviceAccount" .)).imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- if include "dohle.hasPolicy" . }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ $metadata }}
rules:
  - { apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ $name }}], verbs: [get, patch] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ $metadata }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-hooks }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}-hooks, namespace: {{ .Release.Namespace | quote }} }
{{- end }}
