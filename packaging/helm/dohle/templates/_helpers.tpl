{{/* Short enough for the labels that a StatefulSet derives from it. */}}
{{- define "dohle.name" -}}
{{ ternary .Release.Name (printf "%s-dohle" .Release.Name) (contains "dohle" .Release.Name) | trunc 52 | trimSuffix "-" }}
{{- end }}

{{/* What follows a pod's name in its DNS name. */}}
{{- define "dohle.domain" -}}
{{ include "dohle.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "dohle.bootstrap" -}}
{{ range until (int .Values.controllers) }}{{ if . }},{{ end }}{{ include "dohle.name" $ }}-{{ . }}.{{ include "dohle.domain" $ }}:9092{{ end }}
{{- end }}

{{/* What the nodes and the hooks have in common. */}}
{{- define "dohle.podSettings" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
imagePullSecrets: {{- toYaml .Values.imagePullSecrets | nindent 2 }}
nodeSelector: {{- toYaml .Values.nodeSelector | nindent 2 }}
tolerations: {{- toYaml .Values.tolerations | nindent 2 }}
{{- end }}

{{- define "dohle.containerSettings" -}}
image: {{ required "set image to the image that you have built and pushed" .Values.image | quote }}
imagePullPolicy: {{ .Values.imagePullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{- define "dohle.selector" -}}
app.kubernetes.io/name: dohle
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "dohle.labels" -}}
{{ include "dohle.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "dohle.properties" -}}
{{- $voters := list }}
{{- range until (int .Values.controllers) }}
{{- $voters = append $voters (printf "%d@%s-%d.%s:9093" (add1 .) (include "dohle.name" $) . (include "dohle.domain" $)) }}
{{- end }}
{{- $fixed := dict "controller.quorum.voters" (join "," $voters) "log.dirs" "/var/lib/dohle/dohle-data" "metrics.listener" "0.0.0.0:9404" }}
{{- range concat (keys $fixed) (list "node.id" "broker.id" "process.roles" "listeners" "advertised.listeners") }}
{{- if hasKey $.Values.config . }}{{ fail (printf "config.%s cannot be set: the chart derives it" .) }}{{ end }}
{{- end }}
{{- /* A later change of `replicas` leaves these alone. */}}
{{- $factor := min 3 .Values.controllers }}
{{- $settings := dict "default.replication.factor" $factor "min.insync.replicas" (min 2 $factor) "metrics.kafka.names" "jmx" }}
{{- range list "offsets.topic" "transaction.state.log" "share.coordinator.state.topic" }}
{{- $_ := set $settings (printf "%s.replication.factor" .) $factor }}
{{- end }}
{{- /* New pods fill by themselves. An existing release keeps its mode. */}}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace (include "dohle.name" .) | dig "data" "server.properties" "" }}
{{- if or (not $installed) (contains "cluster.balancer.mode=continuous" $installed) }}
{{- $_ := set $settings "cluster.balancer.mode" "continuous" }}
{{- end }}
{{- if .Values.rackLabel }}
{{- $_ := set $settings "replica.selector.class" "org.apache.kafka.common.replica.RackAwareReplicaSelector" }}
{{- end }}
{{- if .Values.plaintext }}
{{- $_ := set $settings "controller.listener.names" "CONTROLLER" }}
{{- if .Values.external.type }}
{{- $_ := set $settings "listener.security.protocol.map" "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,EXTERNAL:PLAINTEXT" }}
{{- end }}
{{- else if not .Values.metrics.authentication }}
{{- $_ := set $settings "metrics.security.listener.name" "" }}
{{- end }}
{{- range $key, $value := merge $fixed .Values.config }}{{ $_ := set $settings $key $value }}{{ end }}
{{- range $key, $value := $settings }}
{{- /* Helm reads numbers as floats, and would print 1e+09. */}}
{{ $key }}={{ kindIs "string" $value | ternary (toString $value | replace "\\" "\\\\" | replace "\n" "\\n") (toJson $value) }}
{{- end }}
{{- end }}
