{{- $external := .Values.external }}
{{- if eq $external.type "LoadBalancer" }}
{{- if and (not (contains "{ordinal}" $external.host)) (or (not $external.host) (gt (int .Values.replicas) 1)) }}
{{- fail "external.host must give each pod its own name, such as kafka-{ordinal}.example.com" }}
{{- end }}
{{- if and .Values.plaintext (not $external.sourceRanges) }}
{{- fail "with plaintext=true, anybody who reaches a load balancer has full access: set external.sourceRanges" }}
{{- end }}
{{- else if $external.sourceRanges }}
{{- fail "external.sourceRanges is enforced only with external.type=LoadBalancer" }}
{{- end }}
{{- range $ordinal := until (ternary 0 (int .Values.replicas) (empty $external.type)) }}
{{- $pod := printf "%s-%d" (include "dohle.name" $) $ordinal }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}-ext
  {{- include "dohle.metadata" $ | nindent 2 }}
  annotations: {{ toJson $external.annotations | replace "{ordinal}" (toString $ordinal) }}
spec:
  type: {{ $external.type }}
  # A broker leads some partitions while it still catches up with others.
  publishNotReadyAddresses: true
  {{- with $external.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    {{- include "dohle.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  ports:
    - name: external
      port: {{ int $external.port }}
      targetPort: external
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ add $external.firstNodePort $ordinal }}
      {{- end }}
{{- end }}
