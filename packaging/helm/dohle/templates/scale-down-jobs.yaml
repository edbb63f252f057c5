{{- /* Always rendered: a rollback runs the hooks of its target, and `lookup` finds nothing under `helm template`. */}}
{{- $name := include "dohle.name" . }}
{{- $deadline := add .Values.scaleDown.timeoutSeconds .Values.terminationGracePeriodSeconds 60 }}
{{- range $phase, $when := dict "drain" "pre" "unregister" "post" }}
{{- $callsApi := and (eq $phase "drain") (include "dohle.hasPolicy" $) }}
{{- $account := eq $phase "drain" | ternary (printf "%s-hooks" $name) (include "dohle.serviceAccount" $) }}
---
{{ include "dohle.job" (dict "root" $ "name" $phase "when" $when "weight" 0 "account" $account "deadline" $deadline) }}
          command:
            - /bin/bash
            - -c
            - {{ $.Files.Get "files/scale-down.sh" | include "dohle.literal" | indent 12 | trim }}
            - scale-down.sh
            - {{ $phase }}
          env:
            - { name: DOHLE_BOOTSTRAP_SERVER, value: {{ include "dohle.controllerPods" $ | quote }} }
            - { name: NAME, value: {{ quote $name }} }
            - { name: NAMESPACE, value: {{ quote $.Release.Namespace }} }
            - { name: DOMAIN, value: {{ include "dohle.domain" $ | quote }} }
            - { name: REPLICAS, value: {{ int $.Values.replicas | quote }} }
            - { name: TIMEOUT_S, value: {{ int $.Values.scaleDown.timeoutSeconds | quote }} }
            - name: INSTALLED_REPLICAS
              valueFrom: { configMapKeyRef: { name: {{ $name }}-cluster, key: replicas, optional: true } }
          {{- if or $callsApi $.Values.secretName }}
          volumeMounts:
            {{- if $callsApi }}
            - { name: api, mountPath: /etc/dohle/api, readOnly: true }
            {{- end }}
            {{- if $.Values.secretName }}
            - { name: secrets, mountPath: /etc/dohle/secrets, readOnly: true }
            {{- end }}
      volumes:
        {{- if $callsApi }}
        - name: api
          projected:
            sources:
              - serviceAccountToken: { path: token }
              - configMap: { name: kube-root-ca.crt }
        {{- end }}
        {{- with $.Values.secretName }}
        - name: secrets
          projected:
            sources:
              - secret:
                  name: {{ quote . }}
                  items:
                    - { key: admin.password, path: admin.password }
                    - { key: authority.pem, path: authority.pem }
              {{- with include "dohle.caSecret" $ }}
              # The upgrade may be what creates it.
              - secret: { name: {{ quote . }}, optional: true, items: [{ key: ca.crt, path: ca.pem }] }
              {{- end }}
        {{- end }}
          {{- end }}
{{- end }}
