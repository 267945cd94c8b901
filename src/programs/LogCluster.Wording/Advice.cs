using LogCluster.Admin.Connections;
using LogCluster.Admin.DesiredState;
using LogCluster.Admin.Operations;
using LogCluster.Admin.Positions;
using LogCluster.Admin.Transactions;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Wording;

/// <summary>Builds messages for failures and incomplete results, with a suggested command or option.</summary>
public static class Advice
{
    /// <summary>The advice for a user who has only RabbitMQ tags and permissions.</summary>
    public const string OnlyPermissions =
        "RabbitMQ permissions cover only the matching queues and exchanges; see logctl amqp permissions list. "
        + "Topics, groups and the cluster require ACLs, or the administrator tag with amqp.administrator.manages.cluster=true.";

    public static string Explain(Exception failure) => SafeText.Escape(WithRemedy(failure), keepsLines: true);

    private static string WithRemedy(Exception failure) =>
        failure is not AdminException e
            ? failure.Message
            : e.Fault switch
            {
                AdminFault.NoController or AdminFault.NoTransactionCoordinator or AdminFault.QueuesUnavailable =>
                    $"{e.Message} See: logctl health",
                AdminFault.CredentialsMissing => $"{e.Message} Add --user NAME, or --command-config FILE.",
                AdminFault.NoRegistry => $"{e.Message} To use another registry: --schema-registry URL",
                AdminFault.NoProducerId => $"{e.Message.TrimEnd('.')}; --acks 1 does not require one. See: logctl health",
                AdminFault.InSyncReplicaLost => $"{e.Message} --acks 1 waits only for the leader, and can lose records.",
                AdminFault.DamagedRecords when e.NextReadable is var (id, offset) =>
                    $"{e.Message} To read what follows: --partition {id.Partition} --from {offset}",
                AdminFault.DamagedRecords => $"{e.Message} To read what follows, use a higher --from.",
                AdminFault.MovesUnfinished =>
                    $"{e.Message} To resume, run the same command again. Ongoing reassignments continue and stay throttled: logctl "
                        + "partitions moves lists them, and logctl partitions move --cancel stops them.",
                AdminFault.FanOutBroken => $"{e.Message} Cancel the fan-out: logctl backlog fan-out --cancel",
                AdminFault.GroupNotHeld => $"{e.Message} Or pause the group: logctl groups pause",
                AdminFault.PositionUnknown => $"{e.Message} Specify where to resume: logctl groups pause --uncommitted earliest, or latest",
                AdminFault.MoveTargetLost => $"{e.Message} Start the broker, or cancel the reassignment: logctl partitions move --help",
                AdminFault.OriginUnknown => $"{e.Message} Add --target, or select others with --origin.",
                AdminFault.LettersUnnamed => $"{e.Message} See: logctl queues move --help",
                AdminFault.OriginUnconfirmed => $"{e.Message} Specify each expected origin with --origin.",
                AdminFault.KeyPartitionUnknown =>
                    $"{e.Message} Specify the partition; logctl produce accepts --partition or --partitioner.",
                AdminFault.UserExists => $"{e.Message} See: logctl users password --help",
                AdminFault.UserUnknown => $"{e.Message} See: logctl users list",
                AdminFault.ForceRequired => $"{e.Message} To proceed anyway, use logctl with --force.",
                AdminFault.QueueUnknown => $"{e.Message} See: logctl queues list",
                AdminFault.QueueAmbiguous => $"{e.Message} Select one with --vhost; use '' for a share group.",
                AdminFault.AclUnknown => $"{e.Message} See: logctl acls list",
                AdminFault.AccessKeyUnknown => $"{e.Message} See: logctl users keys list",
                AdminFault.FeatureUnknown => $"{e.Message} To list the features, run: logctl cluster describe --features",
                AdminFault.PrefixInUse => $"{e.Message} Choose another name, or use --adopt.",
                _ when e is UndrainedNodeException left => $"{e.Message} Move them first: logctl cluster drain {left.Node} --execute",
                _ when e is ReplicationFactorException factor =>
                    $"{e.Message} Run: logctl topics alter {SafeText.Arguments(factor.Topic, $"--replication-factor {factor.Wanted}")}",
                _ when e is NoBrokerException && e.Message.Contains("credentials are not valid", StringComparison.Ordinal) =>
                    $"{e.Message} For a user imported with a RabbitMQ password hash, add --sasl-mechanism PLAIN, "
                        + "or log in to the console once.",
                _ when e.Error.IsDenial() && e.Message.Contains($"group {GroupSample.RedrivePrefix}", StringComparison.OrdinalIgnoreCase) =>
                    $"{e.Message}\nA redrive stores its progress in a consumer group, and requires read permission on it. "
                        + $"An administrator can grant it: logctl acls add USER read 'group/{GroupSample.RedrivePrefix}*'",
                _ when e is HeldForFanOutException held => $"{e.Message} Resume the fan-out, or add --cancel: logctl backlog fan-out "
                    + SafeText.Arguments([held.Group, held.Topic], "--execute"),
                _ when e is KnownTransactionException known => $"{e.Message.TrimEnd('.')}: logctl txn abort {SafeText.Arguments(known.Id)}",
                _ => e.Message,
            };

    /// <summary>Returns a message that names the unavailable parts of the cluster; null if the result is complete.</summary>
    /// <param name="introduction">Begins the sentence about brokers, controllers and leaders.</param>
    public static string? Explain(ClusterGaps gaps, string introduction)
    {
        var sentences = gaps
            .GroupsReadFromReplicas.Select(group =>
                $"{group.Cause.Message} The committed offsets were read from the replica on broker {group.Replica}."
            )
            .Distinct(StringComparer.Ordinal)
            .Order(StringComparer.Ordinal)
            .ToList();
        if (gaps.WrongAddress is { } wrong)
            sentences.Insert(0, wrong.Sentence);
        var headless = gaps.HasNoController ? "the controllers have no majority" : null;
        var leaderless = gaps.HasLeaderless ? "some partitions have no leader" : null;
        var missing = new[] { ClusterGaps.Silence(gaps.SilentBrokers), headless, leaderless }.OfType<string>().ToList();
        missing.AddRange(gaps.OfflineStates.GroupBy(state => state.Kind, state => SafeText.Escape(state.Name), Offline));
        if (missing.Count > 0)
            sentences.Add($"{introduction}{string.Join(", and ", missing)}.");
        return sentences.Count == 0 ? null : string.Join(' ', sentences);
    }

    internal static string CoordinatorUnavailable(string brokers) =>
        $"the groups on {brokers} cannot be listed, because their coordinator is unavailable "
        + $"(see logctl topics describe {CoordinatorKind.GroupTopic})";

    internal static string Unserved(string groups) =>
        $"{groups} cannot be described, because the cluster does not serve such groups yet (see logctl cluster finalize)";

    private static string Offline(OfflineKind kind, IEnumerable<string> names)
    {
        var named = Excerpt.OfNames([.. names.Order(StringComparer.Ordinal)]);
        return kind switch
        {
            OfflineKind.Groups => $"the groups in {named} are offline",
            OfflineKind.GroupCoordinator => CoordinatorUnavailable(named),
            OfflineKind.Transactions => $"the transactions in {named} are offline",
            OfflineKind.Queue => $"part of the state of share group {named} is offline",
            OfflineKind.UnservedGroup => Unserved(named),
            _ => $"the redrive progress of {named} is offline, so all its dead letters are shown as waiting",
        };
    }
}
