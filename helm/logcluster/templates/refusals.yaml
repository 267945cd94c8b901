{{- /* What would end badly stops here, with a sentence that says what to do instead. There is nothing to install in this file. */}}
{{- $name := include "logcluster.name" . }}
{{- /* A name that is shortened, or loses its dots, may be that of another release. A cluster that exists keeps it, because its volumes have that name. */}}
{{- $whole := ternary .Release.Name (printf "%s-%s" .Release.Name (kebabcase .Chart.Name)) .Chart.IsRoot }}
{{- if not (or (eq $name $whole) .Values.fullnameOverride .Values.allowShortenedName) }}
{{- $seesCluster := lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}
{{- if or .Release.IsInstall (and $seesCluster (not (lookup "v1" "ConfigMap" .Release.Namespace $name))) }}
{{- fail (printf "The name %s would become %s, so another release could get the same nodes and volumes. Set fullnameOverride to a name of its own. If this cluster or its volumes already exist, set allowShortenedName=true instead." $whole $name) }}
{{- end }}
{{- end }}

{{- range concat (list .Values) .Values.topics .Values.groups }}
{{- range $key, $value := .config }}
{{- if and (kindIs "float64" $value) (or (ge $value 9007199254740992.0) (le $value -9007199254740992.0)) (ne $value 9223372036854775807.0) }}
{{- fail (printf "Helm rounds a number as large as that of %s. Put it in quotes." $key) }}
{{- end }}
{{- end }}
{{- end }}

{{- $ports := list }}
{{- $names := list }}
{{- $nodePorts := list }}
{{- range $listener := .Values.listeners }}
{{- if has .name (list "controller" "http" "nodes" "replication") }}
{{- fail (printf "A listener cannot have the name %s: the chart uses controller, http, nodes and replication itself." .name) }}
{{- end }}
{{- if and ($.Values.console).enabled (or (eq .name "console") (eq (int .port) 9292)) }}
{{- fail (printf "Listener %s needs another name or port: the console has the name console and the port 9292." .name) }}
{{- end }}
{{- if and ($.Values.amqp).listener (or (eq .name "amqp") (has (int .port) (list 5671 5672 15671 15672))) }}
{{- fail (printf "Listener %s needs another name or port: AMQP has the name amqp and RabbitMQ's ports." .name) }}
{{- end }}
{{- if and ($.Values.schemaRegistry).enabled (or (eq .name "schemas") (eq (int .port) 8081)) }}
{{- fail (printf "Listener %s needs another name or port: the schema registry has the name schemas and the port 8081." .name) }}
{{- end }}
{{- if has (int .port) (list 9091 9093 9464) }}
{{- fail (printf "Listener %s cannot have the port %v: the nodes use 9091 for replication, 9093 for controllers and 9464 for HTTP." .name .port) }}
{{- end }}
{{- if and ($.Values.portForward).port (or (eq .name "portforward") (eq (int .port) (int $.Values.portForward.port))) }}
{{- fail (printf "Listener %s has the name or the port of the listener portforward. Change it, or set portForward.port to another port or to 0." .name) }}
{{- end }}
{{- if and .gateway (contains "{id}" (.host | default "")) }}
{{- fail (printf "Listener %s is a gateway, so it has one host for all nodes, without {id}." .name) }}
{{- end }}
{{- if .nodePort }}
{{- $last := add .nodePort (ternary $.Values.replicas 0 (not .gateway)) }}
{{- range untilStep (int .nodePort) (int (add1 $last)) 1 }}
{{- if has . $nodePorts }}
{{- fail (printf "Listener %s needs the node ports %v to %v for %v nodes, but another listener has %v." $listener.name $listener.nodePort $last $.Values.replicas .) }}
{{- end }}
{{- $nodePorts = append $nodePorts . }}
{{- end }}
{{- end }}
{{- if or (has .port $ports) (has .name $names) }}
{{- fail (printf "Two listeners have the name %s or the port %v." .name .port) }}
{{- end }}
{{- $ports = append $ports .port }}
{{- $names = append $names .name }}
{{- end }}

{{- $isInternal := false }}
{{- range .Values.listeners }}
{{- $isInternal = or $isInternal (eq .type "internal") }}
{{- end }}
{{- if not $isInternal }}
{{- fail "listeners needs one of the type internal. A new list replaces the default one, so it must repeat {name: internal, port: 9092, type: internal}." }}
{{- end }}

{{- range .Values.topics }}
{{- if gt (int .replicas) (int $.Values.replicas) }}
{{- fail (printf "Topic %s cannot have %v replicas on %v nodes." .name .replicas $.Values.replicas) }}
{{- end }}
{{- end }}

{{- range $key := list "default.replication.factor" "min.insync.replicas" }}
{{- $count := get $.Values.config $key }}
{{- if gt (int $count) (int $.Values.replicas) }}
{{- fail (printf "config has %s=%v, but a topic cannot have so many replicas on %v nodes." $key $count $.Values.replicas) }}
{{- end }}
{{- end }}

{{- range $kind, $resources := .Values.resources }}
{{- if and (kindIs "map" $resources) (hasSuffix "m" (toString $resources.memory)) }}
{{- fail (printf "resources.%s.memory=%v means thousandths of a byte. Write Mi instead of m." $kind $resources.memory) }}
{{- end }}
{{- end }}

{{- $persistence := .Values.persistence }}
{{- if and $persistence.existingClaim (or (not $persistence.enabled) (ne (include "logcluster.isAlone" .) "true")) }}
{{- fail (printf "persistence.existingClaim needs persistence.enabled and a single node. Several nodes use the claims data-%s-0, data-%s-1, ... if those exist." $name $name) }}
{{- end }}
{{- if and .Values.stopped (not $persistence.enabled) }}
{{- fail "Without persistence.enabled, stopped=true would delete all data. Uninstall instead." }}
{{- end }}

{{- $apart := .Values.controllers.replicas }}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- /* The volumes outlive a release, and so does the place of the metadata. */}}
{{- $together := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $name) }}
{{- $controller := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-controller-%s" $name (include "logcluster.firstController" .)) }}
{{- if or (and $apart $together (not $controller)) (and (not $apart) $controller) }}
{{- fail "controllers.replicas cannot change between 0 and another number: the metadata is on the nodes that were controllers so far." }}
{{- end }}

{{- range $set, $size := dict $name .Values.persistence.size (printf "%s-controller" $name) .Values.controllers.size }}
{{- with lookup "apps/v1" "StatefulSet" $.Release.Namespace $set }}
{{- if ne (empty .spec.volumeClaimTemplates) (or (not $persistence.enabled) (not (empty $persistence.existingClaim))) }}
{{- fail "persistence.enabled and persistence.existingClaim cannot change in a release: the nodes would start without their data." }}
{{- end }}
{{- if .spec.volumeClaimTemplates }}
{{- $claim := (index .spec.volumeClaimTemplates 0).spec }}
{{- $live := $claim.resources.requests.storage }}
{{- $again := printf "run kubectl delete statefulset %s --cascade=orphan, which stops no node, and upgrade again" $set }}
{{- if ne (include "logcluster.bytes" $live) (include "logcluster.bytes" $size) }}
{{- fail (printf "The volumes of %s have %s, and Kubernetes does not let a chart change that. Patch the claims (kubectl patch pvc data-%s-%v -p '{\"spec\":{\"resources\":{\"requests\":{\"storage\":\"%s\"}}}}', and so on), %s." $set $live $set .spec.ordinals.start $size $again) }}
{{- end }}
{{- if ne ($claim.storageClassName | default "") $.Values.persistence.storageClass }}
{{- fail (printf "The volumes of %s have another storage class, and Kubernetes cannot change that. To use the new class for new nodes only, %s." $set $again) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (print $name "-controller") }}
{{- $former := .spec.replicas | default (dig "metadata" "annotations" "logcluster/replicas" 0 .) }}
{{- if and (lt (int $apart) (int $former)) (or $.Values.stopped (not .status.readyReplicas)) }}
{{- fail "Controllers can only leave a quorum that runs. Reduce controllers.replicas when the cluster runs." }}
{{- end }}
{{- end }}

{{- if $installed }}
{{- /* A stopped cluster has its number of nodes only in the annotation. */}}
{{- if lt (int .Values.replicas) (int ($installed.spec.replicas | default (dig "metadata" "annotations" "logcluster/replicas" 0 $installed))) }}
{{- if lt (int .Values.replicas) 3 }}
{{- fail "A cluster cannot shrink to fewer than three nodes, because its topics have three replicas. Install a smaller one beside it, and copy the topics." }}
{{- end }}
{{- if or .Values.stopped (not $installed.status.readyReplicas) }}
{{- fail "No node is ready, so the nodes that leave could not move their partitions to the others. Reduce replicas when the cluster runs." }}
{{- end }}
{{- end }}
{{- else if and (lt (int .Values.replicas) 3) (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-%v" $name .Values.replicas)) }}
{{- fail (printf "The volume data-%s-%v shows that this cluster had more nodes, and it needs their data. Install with as many replicas as before." $name .Values.replicas) }}
{{- else if not .Values.persistence.ignoreFormerRelease }}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
{{- $labels := .metadata.labels | default dict }}
{{- $former := get $labels "app.kubernetes.io/instance" }}
{{- if and (eq (get $labels "app.kubernetes.io/name") "logcluster") (ne $former (include "logcluster.instance" $)) }}
{{- if not (lookup "apps/v1" "StatefulSet" $.Release.Namespace (include "logcluster.nameOfInstance" $former)) }}
{{- fail (printf "The volume %s has the data of the release %s, which is not installed. Install with that name to use the data, or set persistence.ignoreFormerRelease=true to begin without it." .metadata.name $former) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- if not $installed }}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
{{- $isOfRelease := eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" .) $.Release.Name }}
{{- $isOfChart := regexMatch (printf "^%s-[0-9]+[.]" $.Chart.Name) (dig "metadata" "labels" "helm.sh/chart" "" .) }}
{{- if and $isOfRelease $isOfChart (ne .metadata.name (print $name "-controller")) }}
{{- fail (printf "The nodes of this release are called %s. As %s they would start without their data: set fullnameOverride=%s." .metadata.name $name .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}
{{- $stages := dict "plain" 0 "tlsOffered" 1 "tlsPreferred" 2 "tls" 3 }}
{{- $stage := .Values.security.betweenNodes }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "logcluster.name" .) }}
{{- $former := dig "metadata" "annotations" "logcluster/between-nodes" "plain" . }}
{{- $steps := sub (get $stages $stage) (get $stages $former) }}
{{- if gt (mul $steps $steps) 1 }}
{{- fail (printf "security.betweenNodes is %s, and restarted nodes with %s could not reach the others. Go one step with each upgrade: plain, tlsOffered, tlsPreferred, tls." $former $stage) }}
{{- end }}
{{- end }}
{{- if and .Values.security.acls (ne $stage "tls") }}
{{- fail "security.acls needs security.betweenNodes=tls: the nodes prove with their certificate that they may do everything." }}
{{- end }}
{{- if and .Values.tls.secret .Values.tls.issuer }}
{{- fail "tls.secret and tls.issuer are both set. Choose one source for the certificate." }}
{{- end }}
{{- if and .Values.security.acls .Values.tls.secret (not .Values.tls.subject) }}
{{- fail "security.acls needs tls.subject, the subject of the certificate in tls.secret, such as CN=kafka,O=example. It becomes a super user." }}
{{- end }}
{{- range .Values.listeners }}
{{- if and .authentication (eq $stage "plain") }}
{{- fail (printf "Listener %s asks for a login, but port 9091 of the nodes would stay open to everybody. Set security.betweenNodes=tls, or tlsOffered on a cluster that runs." .name) }}
{{- end }}
{{- if and (eq (toString .authentication) "certificate") (not .tls) }}
{{- fail (printf "Listener %s asks for a certificate, so it needs tls: true." .name) }}
{{- end }}
{{- if or (has (int .port) (list 9191 9193)) (has .name (list "tlsreplication" "tlscontroller")) }}
{{- fail (printf "Listener %s needs another name or port: the nodes use tlsreplication on 9191 and tlscontroller on 9193." .name) }}
{{- end }}
{{- end }}
{{- range $key, $value := .Values.config }}
{{- $isSecret := or (regexMatch `(password|jaas\.config|secret|secret\.key|secret\.access\.key|session\.token|keystore\.key|backup\.key|scram\.users)$` $key) (regexMatch `://[^/]*@` (toString $value)) }}
{{- if and $isSecret (not (contains "${env:" (toString $value))) }}
{{- fail (printf "config has the secret %s, which would stand in a ConfigMap. Take it from a Secret with env, and write ${env:NAME} here." $key) }}
{{- end }}
{{- end }}
{{- if and (or (.Values.amqp).listener (.Values.amqp).management) (not (include "logcluster.amqp" .)) }}
{{- fail "amqp.listener must be the name of one of the listeners." }}
{{- end }}
{{- with .Values.bucket }}
{{- if contains "@" (.url | default "") }}
{{- fail "bucket.url has credentials, which would stand in a ConfigMap. Put them in a Secret, and name that in bucket.secret." }}
{{- end }}
{{- if and .secret (not .url) (not ($.Values.backup).url) }}
{{- fail "bucket.secret needs bucket.url or backup.url." }}
{{- end }}
{{- end }}
{{- if contains "@" ((.Values.backup).url | default "") }}
{{- fail "backup.url has credentials, which would stand in a ConfigMap. Put them in a Secret, and name that in bucket.secret." }}
{{- end }}
