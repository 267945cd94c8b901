{{- with include "logcluster.featureService" (list . "amqp") }}
# Any node serves any queue, so one address is enough.
{{ . }}
{{- end }}
