{{- if eq (empty .Values.secretName) (not .Values.plaintext) }}
{{- fail "set either secretName, to a Secret with the files of `dohle generate-secrets`, or plaintext=true" }}
{{- end }}
{{- if gt (int .Values.controllers) (int .Values.replicas) }}
{{- fail "controllers must not exceed replicas" }}
{{- end }}
{{- $fixed := printf "controllers=%d plaintext=%t" (int .Values.controllers) .Values.plaintext }}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace (include "dohle.name" .) | dig "data" "installed-with" $fixed }}
{{- if ne $installed $fixed }}
{{- fail (printf "this cluster was installed with %s, which cannot be changed" $installed) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "dohle.name" . }}
  labels: {{- include "dohle.labels" . | nindent 4 }}
data:
  installed-with: {{ $fixed }}
  server.properties: |
    {{- include "dohle.properties" . | trim | nindent 4 }}
  start.sh: |
    set -eu
    ordinal=${POD_NAME##*-}
    id=$((ordinal + 1))
    host=$POD_NAME.{{ include "dohle.domain" . }}
    roles=broker
    if [ "$id" -le {{ int .Values.controllers }} ]; then roles+=,controller; fi
    arguments=(--set "node.id=$id" --set "process.roles=$roles")
    {{- if .Values.plaintext }}
    listeners=PLAINTEXT://:9092 advertised=PLAINTEXT://$host:9092
    if [ $roles != broker ]; then listeners+=,CONTROLLER://:9093 advertised+=,CONTROLLER://$host:9093; fi
    {{- else }}
    listeners= advertised=SASL_SSL://$host:9092
    arguments+=(--secure --secrets /etc/dohle/secrets --listen :9092)
    {{- end }}
    {{- if .Values.external.type }}
    {{- with .Values.external }}
    external={{ .host | replace "{ordinal}" "${ordinal}" | default "$HOST_IP" }}
    if [[ $external == *:* ]]; then external=[$external]; fi
    listeners+=${listeners:+,}EXTERNAL://:9094
    advertised+=,EXTERNAL://$external:{{ if eq .type "NodePort" }}$(({{ int .firstNodePort }} + ordinal)){{ else }}{{ int .port }}{{ end }}
    {{- end }}
    {{- end }}
    arguments+=(${listeners:+--set "listeners=$listeners"} --set "advertised.listeners=$advertised")
    {{- if .Values.rackLabel }}
    if [ -n "${RACK:-}" ]; then
      arguments+=(--set "broker.rack=$RACK")
    else
      echo "The pod has no label {{ .Values.rackLabel }}, so replicas are placed without regard to zones." >&2
    fi
    {{- end }}
    exec dohle start /etc/dohle/config/server.properties "${arguments[@]}"
