{{- with include "logcluster.featureService" (list . "rocketmq") }}
# Any node serves any request, so this address is both the name server and the broker.
{{ . }}
{{- end }}
