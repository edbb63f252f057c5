{{/* What a node needs to start, for its pod and for the hook that checks the configuration. */}}

{{- define "dohle.nodeEnv" -}}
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
  value: {{ if (.Values.tls).secretName }}$(POD_NAME).{{ include "dohle.domain" . }}{{ else }}localhost{{ end }}:9092
{{- if .Values.secretName }}
- name: DOHLE_COMMAND_CONFIG
  value: /var/lib/dohle/dohle-data/security/admin.properties
{{- end }}
{{- with .Values.env }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "dohle.nodeMounts" -}}
- { name: config, mountPath: /etc/dohle/config, readOnly: true }
- { name: quorum, mountPath: /etc/dohle/quorum, readOnly: true }
{{- if .Values.secretName }}
- { name: secrets, mountPath: /etc/dohle/secrets, readOnly: true }
{{- end }}
{{- end }}

{{- define "dohle.nodeVolumes" -}}
{{- /* The check runs before the first sync or upgrade creates it. */ -}}
- { name: quorum, configMap: { name: {{ include "dohle.name" . }}-quorum, optional: true } }
{{- if .Values.secretName }}
- name: secrets
  projected:
    sources:
      - secret: { name: {{ quote .Values.secretName }} }
      {{- with include "dohle.caSecret" . }}
      - secret: { name: {{ quote . }}, items: [{ key: ca.crt, path: ca.crt }] }
      {{- end }}
      {{- with (.Values.tls).secretName }}
      - secret: { name: {{ quote . }}, items: [{ key: tls.crt, path: tls.crt }, { key: tls.key, path: tls.key }] }
      {{- end }}
      {{- with .Values.external.tlsSecretName }}
      - secret: { name: {{ quote . }}, items: [{ key: tls.crt, path: external.crt }, { key: tls.key, path: external.key }] }
      {{- end }}
{{- end }}
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* Starts the node of the pod POD_NAME. The script's arguments go to `dohle start`. */}}
{{- define "dohle.startScript" -}}
set -eu
# The ConfigMap also stops a new pod with an empty volume, and the volume also stops a new installation.
values='{{ include "dohle.installedWith" . }}'
for record in /etc/dohle/quorum/installed-with /var/lib/dohle/installed-with; do
  if [ -s $record ] && [ "$(<$record)" != "$values" ]; then
    echo "This cluster was installed with $(<$record), which cannot be changed to $values. Restore those values." >&2
    exit 1
  fi
done
# The check has an argument, and no volume.
[ $# -gt 0 ] || [ -s /var/lib/dohle/installed-with ] || echo "$values" >/var/lib/dohle/installed-with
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
{{- /* Every node has the names of all: a stale DNS record can lead to another pod, and Java's clients do not retry a failed handshake. */}}
for name in {{ printf "{%s}" (include "dohle.serviceNames" (list . "nodes")) }}; do
  arguments+=(--certificate-name "$name" --certificate-name "$POD_NAME.$name")
done
for name in '*.{{ include "dohle.domain" . }}' {{ printf "{%s}" (include "dohle.serviceNames" (list . "bootstrap")) }}
{{- range (.Values.tls).extraNames }} {{ squote . }}{{ end }}{{ with .Values.external.bootstrapHost }} {{ squote . }}{{ end }}; do
  arguments+=(--certificate-name "$name")
done
{{- if and .Values.external.type (not .Values.external.host) }}
# A node port is open on every machine, so clients still bootstrap at the machines on which this pod has run. The last 32 are named.
if [ $# = 0 ]; then
  machines=/var/lib/dohle/machines
  { grep -svxF "$HOST_IP" $machines || true; echo "$HOST_IP"; } | tail -n 32 >$machines.new
  mv $machines.new $machines
  for name in $(<$machines); do arguments+=(--certificate-name "$name"); done
fi
{{- end }}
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
exec dohle start /etc/dohle/config/server.properties "${arguments[@]}" "$@"
{{- end }}

{{/*
Each configuration has its own Secret. So a change replaces the pods, and a pod that the update has not reached restarts with its old settings.
*/}}
{{- define "dohle.configSecret" -}}
{{ include "dohle.name" . }}-config-{{ include "dohle.properties" . | sha256sum | trunc 10 }}
{{- end }}

{{- define "dohle.configData" -}}
server.properties: {{ printf "%s\n" (include "dohle.properties" . | trim) | b64enc | quote }}
{{- end }}

{{- define "dohle.properties" -}}
{{- $voters := list }}
{{- range until (int .Values.controllers) }}
{{- $voters = append $voters (printf "%d@%s-%d.%s:9093" (add1 .) (include "dohle.name" $) . (include "dohle.domain" $)) }}
{{- end }}
{{- $fixed := dict "controller.quorum.voters" (join "," $voters) "log.dirs" "/var/lib/dohle/dohle-data" "metrics.listener" "0.0.0.0:9404" }}
{{- $scheme := ternary "http" "https" .Values.plaintext }}
{{- $ports := include "dohle.clientPorts" . | fromYaml }}
{{- with $ports.registry }}{{ $_ := set $fixed "schema.registry.listeners" (printf "%s://0.0.0.0:%v" $scheme .) }}{{ end }}
{{- with $ports.console }}{{ $_ := set $fixed "console.listener" (printf "%s://0.0.0.0:%v" $scheme .) }}{{ end }}
{{- range concat (keys $fixed) (list "node.id" "broker.id" "process.roles" "listeners" "advertised.listeners") }}
{{- if hasKey $.Values.config . }}{{ fail (printf "config.%s cannot be set: the chart derives it" .) }}{{ end }}
{{- end }}
{{- /* A later change of `replicas` leaves these alone. */}}
{{- $factor := min 3 .Values.controllers }}
{{- $settings := dict "metrics.kafka.names" "jmx" }}
{{- if gt $factor 1 }}
{{- $_ := set $settings "min.insync.replicas" 2 }}
{{- range list "default" "offsets.topic" "transaction.state.log" "share.coordinator.state.topic" }}
{{- $_ := set $settings (printf "%s.replication.factor" .) $factor }}
{{- end }}
{{- end }}
{{- if eq (include "dohle.balancesByDefault" .) "true" }}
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
{{- end }}
{{- if not .Values.metrics.authentication }}
{{- $_ := set $settings "metrics.security.listener.name" "" }}
{{- end }}
{{- if and $ports.console .Values.plaintext }}
{{- $_ := set $settings "console.allowed.hosts" (include "dohle.serviceNames" (list . "bootstrap")) }}
{{- end }}
{{- range list "console" "rest" }}
{{- if and $ports.registry ($.Values.tls).secretName (not (hasKey $.Values.config (printf "%s.schema.registry.url" .))) }}
{{- /* They reach the registry of their own node at localhost, which the certificate need not name. */}}
{{- $_ := set $settings (printf "%s.schema.registry.ssl.truststore.location" .) "/etc/dohle/secrets/ca.crt" }}
{{- $_ := set $settings (printf "%s.schema.registry.ssl.endpoint.identification.algorithm" .) "" }}
{{- end }}
{{- end }}
{{- range $key, $value := merge $fixed .Values.config }}{{ $_ := set $settings $key $value }}{{ end }}
{{- range $key, $value := $settings }}
{{- /* Helm reads numbers as floats, and would print 1e+09. */}}
{{ $key }}={{ kindIs "string" $value | ternary (toString $value | replace "\\" "\\\\" | replace "\n" "\\n") (toJson $value) }}
{{- end }}
{{- end }}

{{/* New pods fill by themselves. A cluster that was installed without that keeps its mode. */}}
{{- define "dohle.balancesByDefault" -}}
{{- $record := include "dohle.installedRecord" . | fromJson }}
{{- get $record "balances-by-default" | default (or (empty $record) (contains "cluster.balancer.mode=continuous" (get $record "server.properties"))) }}
{{- end }}
