{{- if include "dohle.hasPolicy" . }}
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
        resources: [statefulsets, statefulsets/scale]
        resourceNames: [{{ include "dohle.name" . }}]
  variables:
    - { name: isScale, expression: "request.kind.kind == 'Scale'" }
    - { name: pods, expression: "object.spec.?replicas.orValue(0)" }
    - { name: oldPods, expression: "oldObject.spec.?replicas.orValue(0)" }
    # Zero pods stop the whole cluster, which needs no drain and keeps its size.
    - name: brokers
      expression: "variables.pods > 0 ? variables.pods : int(object.metadata.?annotations[?'dohle/replicas'].orValue('0'))"
    - name: oldBrokers
      expression: "variables.oldPods > 0 ? variables.oldPods : int(oldObject.metadata.?annotations[?'dohle/replicas'].orValue('0'))"
  validations:
    # A Scale has no annotations.
    - expression: >-
        !variables.isScale || variables.pods == 0 || variables.pods == variables.oldPods ||
        variables.oldPods == 0 && variables.pods >= {{ int .Values.replicas }}
      message: change `replicas` with helm upgrade, which drains brokers before it removes them
    # The drain hook writes this annotation.
    - expression: >-
        variables.isScale || variables.brokers >= variables.oldBrokers ||
        oldObject.metadata.?annotations[?'dohle/drained'].orValue('') ==
        'generation=' + string(oldObject.metadata.generation) + ' replicas=' + string(variables.brokers)
      message: >-
        the last brokers have not been drained. Use helm with its hooks, or apply this again when a new job
        {{ include "dohle.name" . }}-drain has completed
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
