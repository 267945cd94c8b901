{{- with include "logcluster.featureService" (list . "schemas") }}
# Any node serves any call, so one address is enough.
{{ . }}
{{- end }}
