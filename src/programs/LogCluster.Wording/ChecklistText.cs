using System.Text.Json;
using LogCluster.Admin.Health;

namespace LogCluster.Wording;

/// <summary>Builds the result and remedy messages of <c>logctl cluster check</c>.</summary>
public static class ChecklistText
{
    /// <summary>Returns the command-line name of a checklist item, such as <c>min-isr</c>.</summary>
    public static string NameOf(ChecklistItem point) => JsonNamingPolicy.KebabCaseLower.ConvertName($"{point}");

    /// <summary>Returns the result message and remedy for a checklist item. The remedy is null if the item passes.</summary>
    public static (string Details, string? Remedy) Of(ChecklistItem point, IReadOnlyList<string> faults)
    {
        var (passed, failed, remedy) = SentencesOf(point, Excerpt.OfNames(faults));
        return faults.Count == 0 ? (passed, null) : (failed, remedy);
    }

    private static (string Passed, string Failed, string Remedy) SentencesOf(ChecklistItem point, string named) =>
        point switch
        {
            ChecklistItem.Health => ("the cluster is healthy", $"there are problems with: {named}", "For details, run: logctl health"),
            ChecklistItem.Controllers => (
                "the quorum has at least 3 controllers",
                $"the quorum requires 3 controllers, and has {named}",
                "Start more controllers with controller.quorum.auto.join.enable=true."
            ),
            ChecklistItem.Brokers => (
                "at least 3 brokers are in service",
                $"the cluster requires 3 brokers in service, and has {named}",
                "Start the brokers that are down. After adding brokers, run: logctl rebalance --execute"
            ),
            ChecklistItem.Addresses => (
                "no broker advertises a loopback address",
                $"other machines cannot reach {named}",
                "Put the host name in listeners and advertised.listeners, and restart."
            ),
            ChecklistItem.Racks => (
                "every broker has a rack, or there are too few to need one",
                $"no rack is set on {named}",
                "Set broker.rack to the availability zone, and restart."
            ),
            ChecklistItem.RackSpread => (
                "no rack has more replicas of a partition than necessary",
                $"a rack outage would cost several replicas of a partition of {named}",
                "Spread the replicas over the racks: logctl rebalance --execute"
            ),
            ChecklistItem.Outages => (
                "no single node or rack outage stops a partition or the quorum",
                $"a partition or the quorum would stop without {named}",
                "For details, run: logctl rehearse"
            ),
            ChecklistItem.Defaults => (
                "the default replication factor is at least 3",
                $"the replication defaults are too low: {named}",
                "Run three brokers with none of these in their files, then: logctl config alter broker --set min.insync.replicas=2"
            ),
            ChecklistItem.Replicas => (
                "every topic has at least 3 replicas",
                $"fewer than 3 replicas: {named}",
                "For each: logctl topics alter TOPIC --replication-factor 3 --throttle 50MB"
            ),
            ChecklistItem.MinIsr => (
                "acks=all writes at least 2 replicas, even while a broker is down",
                $"min.insync.replicas is 1, or leaves no replica to spare: {named}",
                "With 3 replicas: logctl config alter topic/TOPIC --set min.insync.replicas=2"
            ),
            ChecklistItem.Elections => (
                "only in-sync replicas become leaders",
                $"an unclean election can lose records: {named}",
                "For each: logctl config alter topic/TOPIC (or broker/ID) --set unclean.leader.election.enable=false"
            ),
            ChecklistItem.AutoCreate => (
                "topics are not auto-created, except by users with create permission",
                $"a mistyped name auto-creates a topic on {named}",
                "Set auto.create.topics.enable=false, and restart."
            ),
            ChecklistItem.Directories => (
                "no log directory is in a temporary location",
                $"the operating system may delete {named}",
                "Stop the node, move the directory to a permanent disk, and change log.dirs."
            ),
            ChecklistItem.Disks => (
                $"no disk is more than {ProductionChecklist.DiskPercentMax} % full",
                $"more than {ProductionChecklist.DiskPercentMax} % full: {named}",
                "Add space, or shorten the retention of the largest topics: logctl cluster logdirs --topics"
            ),
            ChecklistItem.Tls => (
                "every listener has TLS",
                $"listeners without TLS: {named}",
                "Migrate to listeners with SSL or SASL_SSL. For a new cluster: logctl security init"
            ),
            ChecklistItem.Logins => (
                "every listener authenticates its clients",
                $"listeners without authentication: {named}",
                "Use SASL_SSL, or SSL with ssl.client.auth=required (mTLS)."
            ),
            ChecklistItem.MutualTls => (
                "no listener relies on optional certificates",
                $"cannot tell whether these listeners require a certificate: {named}",
                "Make sure that each node's configuration file contains listener.name.NAME.ssl.client.auth=required."
            ),
            ChecklistItem.Acls => (
                "users may do only what ACLs allow",
                $"users need no ACL on {named}",
                "Add ACLs, set authorizer.class.name, remove allow.everyone.if.no.acl.found, and restart."
            ),
            ChecklistItem.Backup => (
                "the backup is on time",
                $"the backup is {named}",
                named == "missing" ? "Enable it: logctl backup start ADDRESS --key-file FILE" : "See: logctl backup status"
            ),
            ChecklistItem.Metrics => (
                "every broker exposes metrics",
                $"metrics are disabled on {named}",
                "Set logcluster.http.listener=:9464 or logcluster.otlp.endpoint, and restart."
            ),
            _ => throw new ArgumentOutOfRangeException(nameof(point)),
        };
}
