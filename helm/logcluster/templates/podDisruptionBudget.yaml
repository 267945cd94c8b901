{{- if .Values.podDisruptionBudget.enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "logcluster.metadata" (dict "root" $ "name" (include "logcluster.name" .)) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "logcluster.selector" . | nindent 6 }}
{{- end }}
