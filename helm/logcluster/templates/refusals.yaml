{{- /* What would end badly stops here, with a sentence that says what to do instead. There is nothing to install in this file. */}}
{{- $name := include "logcluster.name" . }}
{{- /* A name that is shortened, or loses its dots, may be that of another release. A cluster that exists keeps it, because its volumes have that name. */}}
{{- $whole := ternary .Release.Name (printf "%s-%s" .Release.Name (kebabcase .Chart.Name)) .Chart.IsRoot }}
{{- if not (or (eq $name $whole) .Values.fullnameOverride .Values.allowShortenedName) }}
{{- $seesCluster := lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}
{{- if or .Release.IsInstall (and $seesCluster (not (lookup "v1" "ConfigMap" .Release.Namespace $name))) }}
{{- fail (printf "The name %s would be shortened to %s, so another release could share its pods and volumes. Set fullnameOverride to a unique name. If this cluster or its volumes already exist, set allowShortenedName=true instead." $whole $name) }}
{{- end }}
{{- end }}

{{- range concat (list .Values) .Values.topics .Values.groups }}
{{- range $key, $value := .config }}
{{- if and (kindIs "float64" $value) (or (ge $value 9007199254740992.0) (le $value -9007199254740992.0)) (ne $value 9223372036854775807.0) }}
{{- fail (printf "The value of %s is so large that Helm would round it. Put it in quotes." $key) }}
{{- end }}
{{- end }}
{{- end }}

{{- $ports := list }}
{{- $names := list }}
{{- $nodePorts := list }}
{{- range $listener := .Values.listeners }}
{{- if has .name (list "controller" "http" "nodes" "replication") }}
{{- fail (printf "The listener name %s is reserved. Use a name other than controller, http, nodes or replication." .name) }}
{{- end }}
{{- if and ($.Values.console).enabled (or (eq .name "console") (eq (int .port) 9292)) }}
{{- fail (printf "Listener %s conflicts with the console, which uses the name console and port 9292. Change the listener's name or port." .name) }}
{{- end }}
{{- $listener := . }}
{{- range include "logcluster.features" $ | fromJsonArray }}
{{- if or (eq $listener.name .name) (has (float64 $listener.port) .reserved) }}
{{- fail (printf "Listener %s conflicts with %s, which uses the name %s and %s. Change the listener's name or port." $listener.name .title .name .reservedText) }}
{{- end }}
{{- end }}
{{- if has (int .port) (list 9091 9093 9464) }}
{{- fail (printf "Listener %s uses the reserved port %v. Choose another port: the nodes use 9091 for replication, 9093 for controllers and 9464 for HTTP." .name .port) }}
{{- end }}
{{- if and ($.Values.portForward).port (or (eq .name "portforward") (eq (int .port) (int $.Values.portForward.port))) }}
{{- fail (printf "Listener %s conflicts with the listener portforward. Change its name or port, or set portForward.port to another port or to 0." .name) }}
{{- end }}
{{- if and .gateway (contains "{id}" (.host | default "")) }}
{{- fail (printf "Listener %s is a gateway, so all nodes share one host name. Remove {id} from its host." .name) }}
{{- end }}
{{- if .nodePort }}
{{- $last := add .nodePort (ternary $.Values.replicas 0 (not .gateway)) }}
{{- range untilStep (int .nodePort) (int (add1 $last)) 1 }}
{{- if has . $nodePorts }}
{{- fail (printf "Listener %s requires node ports %v to %v for %v nodes, but another listener uses %v. Change its nodePort." $listener.name $listener.nodePort $last $.Values.replicas .) }}
{{- end }}
{{- $nodePorts = append $nodePorts . }}
{{- end }}
{{- end }}
{{- if or (has .port $ports) (has .name $names) }}
{{- fail (printf "Duplicate listener name %s or port %v. Give each listener a unique name and port." .name .port) }}
{{- end }}
{{- $ports = append $ports .port }}
{{- $names = append $names .name }}
{{- end }}

{{- $isInternal := false }}
{{- range .Values.listeners }}
{{- $isInternal = or $isInternal (eq .type "internal") }}
{{- end }}
{{- if not $isInternal }}
{{- fail "listeners must include a listener of type internal. Your list replaces the default, so add {name: internal, port: 9092, type: internal}." }}
{{- end }}

{{- range .Values.topics }}
{{- if gt (int .replicas) (int $.Values.replicas) }}
{{- fail (printf "Topic %s has a replication factor of %v, but the node count is %v. Lower the topic's replicas, or add nodes." .name .replicas $.Values.replicas) }}
{{- end }}
{{- end }}

{{- range $key := list "default.replication.factor" "min.insync.replicas" }}
{{- $count := get $.Values.config $key }}
{{- if gt (int $count) (int $.Values.replicas) }}
{{- fail (printf "The config setting %s=%v exceeds the node count of %v. Lower the setting, or increase replicas." $key $count $.Values.replicas) }}
{{- end }}
{{- end }}

{{- range $kind, $resources := .Values.resources }}
{{- if and (kindIs "map" $resources) (hasSuffix "m" (toString $resources.memory)) }}
{{- fail (printf "resources.%s.memory=%v specifies thousandths of a byte. Use the unit Mi instead of m." $kind $resources.memory) }}
{{- end }}
{{- end }}

{{- $persistence := .Values.persistence }}
{{- if and $persistence.existingClaim (or (not $persistence.enabled) (ne (include "logcluster.isAlone" .) "true")) }}
{{- fail (printf "persistence.existingClaim requires persistence.enabled and a single node. For multiple nodes, create the claims data-%s-0, data-%s-1, ... before installing." $name $name) }}
{{- end }}
{{- if and .Values.stopped (not $persistence.enabled) }}
{{- fail "stopped=true would delete all data, because persistence.enabled is false. To remove the cluster, uninstall the release." }}
{{- end }}

{{- $apart := .Values.controllers.replicas }}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- /* The volumes outlive a release, and so does the place of the metadata. */}}
{{- $together := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $name) }}
{{- $controller := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-controller-%s" $name (include "logcluster.firstController" .)) }}
{{- if or (and $apart $together (not $controller)) (and (not $apart) $controller) }}
{{- fail "controllers.replicas cannot change from or to 0, because the current controllers store the cluster metadata. Restore the previous value." }}
{{- end }}

{{- range $set, $size := dict $name .Values.persistence.size (printf "%s-controller" $name) .Values.controllers.size }}
{{- with lookup "apps/v1" "StatefulSet" $.Release.Namespace $set }}
{{- if ne (empty .spec.volumeClaimTemplates) (or (not $persistence.enabled) (not (empty $persistence.existingClaim))) }}
{{- fail "persistence.enabled and persistence.existingClaim cannot change after installation, because the nodes would start without their data. Restore the previous values." }}
{{- end }}
{{- if .spec.volumeClaimTemplates }}
{{- $claim := (index .spec.volumeClaimTemplates 0).spec }}
{{- $live := $claim.resources.requests.storage }}
{{- $again := printf "run kubectl delete statefulset %s --cascade=orphan, which leaves the pods running, and retry the upgrade" $set }}
{{- if ne (include "logcluster.bytes" $live) (include "logcluster.bytes" $size) }}
{{- fail (printf "The volume size of %s is %s, and Kubernetes does not allow a chart to change it. Resize each claim (for example, kubectl patch pvc data-%s-%v -p '{\"spec\":{\"resources\":{\"requests\":{\"storage\":\"%s\"}}}}'), %s." $set $live $set .spec.ordinals.start $size $again) }}
{{- end }}
{{- if ne ($claim.storageClassName | default "") $.Values.persistence.storageClass }}
{{- fail (printf "The volumes of %s use a different storage class, which Kubernetes cannot change. To use the new class for new nodes only, %s." $set $again) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (print $name "-controller") }}
{{- $former := .spec.replicas | default (dig "metadata" "annotations" "logcluster/replicas" 0 .) }}
{{- if and (lt (int $apart) (int $former)) (or $.Values.stopped (not .status.readyReplicas)) }}
{{- fail "Removing controllers requires a running controller quorum. Start the cluster before you reduce controllers.replicas." }}
{{- end }}
{{- end }}

{{- if $installed }}
{{- /* A stopped cluster has its number of nodes only in the annotation. */}}
{{- if lt (int .Values.replicas) (int ($installed.spec.replicas | default (dig "metadata" "annotations" "logcluster/replicas" 0 $installed))) }}
{{- if lt (int .Values.replicas) 3 }}
{{- fail "The cluster cannot shrink below three nodes, because its topics have a replication factor of 3. Set replicas to at least 3, or install a separate, smaller cluster and copy the topics." }}
{{- end }}
{{- if or .Values.stopped (not $installed.status.readyReplicas) }}
{{- fail "No node is ready, so partitions cannot be reassigned for a scale-down. Start the cluster before you reduce replicas." }}
{{- end }}
{{- end }}
{{- else if and (lt (int .Values.replicas) 3) (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-%v" $name .Values.replicas)) }}
{{- fail (printf "The volume data-%s-%v shows that this cluster had more nodes, whose data it requires. Install with the previous value of replicas." $name .Values.replicas) }}
{{- else if not .Values.persistence.ignoreFormerRelease }}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
{{- $labels := .metadata.labels | default dict }}
{{- $former := get $labels "app.kubernetes.io/instance" }}
{{- if and (eq (get $labels "app.kubernetes.io/name") "logcluster") (ne $former (include "logcluster.instance" $)) }}
{{- if not (lookup "apps/v1" "StatefulSet" $.Release.Namespace (include "logcluster.nameOfInstance" $former)) }}
{{- fail (printf "The volume %s contains data of the uninstalled release %s. Install with that release name to use the data, or set persistence.ignoreFormerRelease=true to start an empty cluster." .metadata.name $former) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- if not $installed }}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
{{- $isOfRelease := eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" .) $.Release.Name }}
{{- $isOfChart := regexMatch (printf "^%s-[0-9]+[.]" $.Chart.Name) (dig "metadata" "labels" "helm.sh/chart" "" .) }}
{{- if and $isOfRelease $isOfChart (ne .metadata.name (print $name "-controller")) }}
{{- fail (printf "The nodes of this release are named %s. If renamed to %s, they would start without their data. Set fullnameOverride=%s." .metadata.name $name .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}
{{- $stages := dict "plain" 0 "tlsOffered" 1 "tlsPreferred" 2 "tls" 3 }}
{{- $stage := .Values.security.betweenNodes }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "logcluster.name" .) }}
{{- $former := dig "metadata" "annotations" "logcluster/between-nodes" "plain" . }}
{{- $steps := sub (get $stages $stage) (get $stages $former) }}
{{- if gt (mul $steps $steps) 1 }}
{{- fail (printf "security.betweenNodes cannot change from %s to %s, because restarted nodes could not connect to the others. Change it by one step with each upgrade: plain, tlsOffered, tlsPreferred, tls." $former $stage) }}
{{- end }}
{{- end }}
{{- if and .Values.security.acls (ne $stage "tls") }}
{{- fail "security.acls requires security.betweenNodes=tls, because the nodes authenticate as superusers with their certificate." }}
{{- end }}
{{- if and .Values.tls.secret .Values.tls.issuer }}
{{- fail "tls.secret and tls.issuer are mutually exclusive. Set only one certificate source." }}
{{- end }}
{{- if and .Values.security.acls .Values.tls.secret (not .Values.tls.subject) }}
{{- fail "security.acls requires tls.subject, which becomes a superuser. Set it to the subject of the certificate in tls.secret, such as CN=kafka,O=example." }}
{{- end }}
{{- range .Values.listeners }}
{{- if and .authentication (eq $stage "plain") }}
{{- fail (printf "Listener %s requires authentication, but the replication port 9091 would stay open to unauthenticated clients. Set security.betweenNodes=tls, or tlsOffered on a running cluster." .name) }}
{{- end }}
{{- if and (eq (toString .authentication) "certificate") (not .tls) }}
{{- fail (printf "Listener %s uses certificate authentication (mTLS), which requires tls: true." .name) }}
{{- end }}
{{- if or (has (int .port) (list 9191 9193)) (has .name (list "tlsreplication" "tlscontroller")) }}
{{- fail (printf "Listener %s conflicts with an inter-node listener: tlsreplication on port 9191, or tlscontroller on port 9193. Change the listener's name or port." .name) }}
{{- end }}
{{- end }}
{{- range $key, $value := .Values.config }}
{{- $isSecret := or (regexMatch `(password|jaas\.config|secret|secret\.key|secret\.access\.key|session\.token|keystore\.key|backup\.key|scram\.users)$` $key) (regexMatch `://[^/]*@|[?&]sig=` (toString $value)) }}
{{- if and $isSecret (not (contains "${env:" (toString $value))) }}
{{- fail (printf "The config setting %s contains a secret, which would be exposed in a ConfigMap. Load it from a Secret with env, and refer to it as ${env:NAME}." $key) }}
{{- end }}
{{- end }}
{{- $listenerNames := list }}
{{- range .Values.listeners }}{{ $listenerNames = append $listenerNames .name }}{{ end }}
{{- if and (or (.Values.amqp).listener (.Values.amqp).management) (not (has (.Values.amqp.listener | default "") $listenerNames)) }}
{{- fail "amqp.listener does not match any listener. Set it to a name from listeners." }}
{{- end }}
{{- with (.Values.rocketmq).listener }}
{{- if not (has . $listenerNames) }}
{{- fail "rocketmq.listener does not match any listener. Set it to a name from listeners." }}
{{- end }}
{{- if and (ne ($.Values.rocketmq.service | default "ClusterIP") "ClusterIP") (not $.Values.rocketmq.address) }}
{{- fail "rocketmq.service exposes the Service, but routes would contain its internal name. Set rocketmq.address to its external host:port." }}
{{- end }}
{{- end }}
{{- with .Values.bucket }}
{{- if regexMatch "@|[?&]sig=" (.url | default "") }}
{{- fail "bucket.url contains credentials, which would be exposed in a ConfigMap. Store them in a Secret, and set bucket.secret to its name." }}
{{- end }}
{{- if and .secret (not .url) (not ($.Values.backup).url) }}
{{- fail "bucket.secret requires bucket.url or backup.url." }}
{{- end }}
{{- end }}
{{- if regexMatch "@|[?&]sig=" ((.Values.backup).url | default "") }}
{{- fail "backup.url contains credentials, which would be exposed in a ConfigMap. Store them in a Secret, and set bucket.secret to its name." }}
{{- end }}
{{- range include "logcluster.clientPorts" . | fromJsonArray }}
{{- if and .isExposed .isOpen (not $.Values.security.exposeWithoutAuthentication) }}
{{- fail (printf "%s would be reachable from outside Kubernetes without authentication, so anyone could read and delete all data. Add authentication to the listener, or set security.exposeWithoutAuthentication=true if your network admits only trusted clients." .title) }}
{{- end }}
{{- end }}
{{- with $user := .Values.metrics.user }}
{{- $hasPassword := false }}
{{- range $.Values.users }}{{ $hasPassword = or $hasPassword (and (eq .name $user) (not .external)) }}{{ end }}
{{- if not $hasPassword }}
{{- fail "metrics.user does not match any user with a password. Set it to a name from users." }}
{{- end }}
{{- end }}
{{- if and (include "logcluster.deniesByDefault" .) .Values.metrics.serviceMonitor .Values.metrics.prometheusRule (not .Values.metrics.user) }}
{{- $admitsAnonymous := has "User:ANONYMOUS" .Values.security.superUsers }}
{{- range .Values.users }}{{ $admitsAnonymous = or $admitsAnonymous (and (has .name (list "ANONYMOUS" "*")) .acls) }}{{ end }}
{{- if not $admitsAnonymous }}
{{- fail "With security.acls, anonymous scrapes omit topic and group series, so the consumer alerts would never fire. Add a user such as prometheus to users, and set metrics.user to its name. See \"Alerts\" in the README." }}
{{- end }}
{{- end }}
{{- $isAutomatic := not (kindIs "bool" .Values.topologySpread.racks) }}
{{- if and $isAutomatic (include "logcluster.hasRacks" .) (gt (int .Values.replicas) 1) (semverCompare "<1.35.0-0" .Capabilities.KubeVersion.Version) }}
{{- fail (printf "Kubernetes %s does not copy the label %s to pods, so brokers would have no rack, and all replicas of a partition could share a zone. Use Kubernetes 1.35, or set topologySpread.racks=false to run without racks. If a feature gate or webhook copies the label, set topologySpread.racks=true. With \"helm template\", specify your version with --kube-version." .Capabilities.KubeVersion.Version .Values.topologySpread.key) }}
{{- end }}
