{{- /* Always rendered: a rollback runs the hooks of its target, and `lookup` finds nothing under `helm template`. */}}
{{- $name := include "dohle.name" . }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 }}
{{- range $phase, $when := dict "drain" "pre" "unregister" "post" }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ $phase }}
  labels: {{- include "dohle.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $when }}-upgrade,{{ $when }}-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  activeDeadlineSeconds: {{ add $.Values.scaleDown.timeoutSeconds $.Values.terminationGracePeriodSeconds 60 }}
  template:
    metadata:
      # Not the nodes' labels, which the Services and the disruption budget select.
      labels:
        app.kubernetes.io/name: dohle-scale-down
        app.kubernetes.io/instance: {{ $.Release.Name | quote }}
    spec:
      restartPolicy: Never
      {{- include "dohle.podSettings" $ | nindent 6 }}
      containers:
        - name: {{ $phase }}
          {{- include "dohle.containerSettings" $ | nindent 10 }}
          command:
            - /bin/bash
            - -c
            - |
              {{- $.Files.Get "files/scale-down.sh" | trim | nindent 14 }}
            - scale-down.sh
            - {{ $phase }}
          env:
            - { name: DOHLE_BOOTSTRAP_SERVER, value: {{ include "dohle.bootstrap" $ | quote }} }
            - { name: NAME, value: {{ quote $name }} }
            - { name: DOMAIN, value: {{ include "dohle.domain" $ | quote }} }
            - { name: REPLICAS, value: {{ int $.Values.replicas | quote }} }
            - { name: IS_SHRINKING, value: {{ gt (int $running) (int $.Values.replicas) | quote }} }
            - { name: TIMEOUT_S, value: {{ int $.Values.scaleDown.timeoutSeconds | quote }} }
          resources:
            requests: { cpu: 10m, memory: 64Mi }
            limits: { cpu: "1", memory: 512Mi }
      {{- with $.Values.secretName }}
          volumeMounts:
            - { name: secrets, mountPath: /etc/dohle/secrets, readOnly: true }
      volumes:
        - name: secrets
          secret:
            secretName: {{ quote . }}
            items:
              - { key: admin.password, path: admin.password }
              - { key: authority.pem, path: authority.pem }
      {{- end }}
{{- end }}
