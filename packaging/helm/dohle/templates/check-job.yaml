{{- if dig "checkConfig" true (.Values.hooks | default dict) }}
{{- /* Clouds give a pod credentials by its account. The hooks' account stands in for one that this upgrade creates or changes. */}}
{{- $account := include "dohle.serviceAccount" . }}
{{- if (.Values.serviceAccount).create }}
{{- $installed := lookup "v1" "ServiceAccount" .Release.Namespace $account | dig "metadata" "annotations" dict }}
{{- if not (and $installed (deepEqual $installed (merge dict (.Values.serviceAccount.annotations | default dict) $installed))) }}
{{- $account = printf "%s-hooks" (include "dohle.name" .) }}
{{- end }}
{{- end }}
# Runs the start script of every pod with --check, in the new image.
{{ include "dohle.job" (dict "root" . "name" "check" "when" "pre" "weight" -1 "account" $account "deadline" 240) }}
          command:
            - /bin/bash
            - -ec
            - |
              for ordinal in {0..{{ sub .Values.replicas 1 }}}; do
                POD_NAME={{ include "dohle.name" . }}-$ordinal RACK=any TMPDIR=/dev/shm bash -c "$1" start.sh --check
              done
            - check.sh
            - {{ include "dohle.startScript" . | include "dohle.literal" | indent 12 | trim }}
          env: {{- include "dohle.nodeEnv" . | nindent 12 }}
          volumeMounts: {{- include "dohle.nodeMounts" . | nindent 12 }}
      volumes:
        - { name: data, emptyDir: {} }
        {{- include "dohle.nodeVolumes" . | nindent 8 }}
{{- end }}
