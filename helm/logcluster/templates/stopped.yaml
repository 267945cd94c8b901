{{- /* Work on the volumes while the nodes are stopped. Each volume gets a pod of its own, because they may be in different zones. */}}
{{- $name := include "logcluster.name" . }}
{{- $ids := splitList " " (include "logcluster.ids" .) }}
{{- $recovery := .Values.recoverQuorum | default dict }}
{{- if and (or .Values.shellImage $recovery) (not .Values.stopped) }}
{{- fail "shellImage and recoverQuorum require stopped=true. To start the nodes, set stopped=false,shellImage=,recoverQuorum=null." }}
{{- end }}

{{- if .Values.shellImage }}
{{- range $id := $ids }}
---
apiVersion: v1
kind: Pod
metadata: {{- include "logcluster.metadata" (dict "root" $ "name" (print $name "-shell-" $id) "labels" (dict "app.kubernetes.io/name" "logcluster-shell")) | nindent 2 }}
spec:
  # sleep ignores the signal to stop.
  terminationGracePeriodSeconds: 1
  {{- include "logcluster.task" (dict "root" $ "name" "shell" "image" $.Values.shellImage "command" (list "sleep" "2147483647")
    "claim" (include "logcluster.claim" (list $ $id))) | nindent 2 }}
{{- end }}
{{- end }}

{{- /* The followers come last: they must keep their metadata if the chosen controller turns out to have none. */}}
{{- $steps := list }}
{{- if hasKey $recovery "from" }}
{{- if $recovery.inspect }}
{{- fail "recoverQuorum cannot contain both inspect, which is read-only, and from, which modifies the metadata. To recover, set recoverQuorum.inspect=null." }}
{{- end }}
{{- if ne (include "logcluster.isController" (list . $recovery.from)) "true" }}
{{- fail (printf "recoverQuorum.from specifies node %v, which is not a controller. Choose a controller, and list brokers in recoverQuorum.followers." $recovery.from) }}
{{- end }}
{{- if not $recovery.fromSucceeded }}
{{- if and $recovery.followers (not (include "logcluster.hasHooks" .)) }}
{{- fail "Without hooks, all recovery jobs would run concurrently. First set recoverQuorum.from alone. After its job succeeds, add followers and fromSucceeded=true." }}
{{- end }}
{{- $steps = append $steps (dict "id" $recovery.from "weight" "1" "options" (list "--execute")) }}
{{- end }}
{{- range $recovery.followers }}
{{- if eq (int .) (int $recovery.from) }}
{{- fail (printf "Node %v is the recovery source (recoverQuorum.from). Remove it from recoverQuorum.followers." .) }}
{{- end }}
{{- $steps = append $steps (dict "id" . "weight" "2" "options" (list "--follow" "--execute")) }}
{{- end }}
{{- else }}
{{- range $recovery.inspect }}
{{- $steps = append $steps (dict "id" . "weight" "1" "options" (list)) }}
{{- end }}
{{- end }}
{{- if $steps }}
{{- range $set := list $name (print $name "-controller") }}
{{- if lookup "apps/v1" "StatefulSet" $.Release.Namespace $set | dig "status" "replicas" 0 }}
{{- fail (printf "%s still has pods. First set only stopped=true, and set recoverQuorum after the pods have terminated." $set) }}
{{- end }}
{{- end }}
{{- end }}
{{- range $steps }}
{{- if not (has (toString .id) $ids) }}
{{- fail (printf "recoverQuorum specifies the unknown node %v. The node ids are %s." .id (join ", " $ids)) }}
{{- end }}
{{- $file := printf "/etc/logcluster/%s.properties" (include "logcluster.pod" (list $ .id)) }}
---
{{- /* A rollback does not run it again. It reads all the metadata, so it gets the memory of a node. */}}
{{ include "logcluster.job" (dict "root" $ "name" (printf "recover-%v" .id) "when" "post-install,post-upgrade" "weight" .weight "reports" true
  "files" $name "claim" (include "logcluster.claim" (list $ .id)) "resources" $.Values.resources
  "command" (concat (list "logcluster" "recover-quorum" $file) .options)) }}
{{- end }}
