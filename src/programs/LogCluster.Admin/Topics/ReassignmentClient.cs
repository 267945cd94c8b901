using System.Globalization;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Protocol;

namespace LogCluster.Admin.Topics;

/// <summary>Moves partitions to other brokers (KIP-455), and elects their leaders.</summary>
public sealed class ReassignmentClient(Cluster cluster)
{
    private const sbyte PreferredElection = 0;
    private const sbyte UncleanElection = 1;

    /// <summary>
    /// Starts reassignments, and returns the rejected partitions with their errors. A null replica list cancels a reassignment, and
    /// succeeds even if none is in progress.
    /// </summary>
    /// <param name="keepsFactor">Whether to reject changes of the replication factor, if the controller supports that (KIP-860).</param>
    public async Task<SortedDictionary<TopicPartition, (ErrorCode Error, string Reason)>> ReassignAsync(
        IEnumerable<(TopicPartition Partition, IReadOnlyList<int>? Replicas)> targets,
        bool keepsFactor = false
    )
    {
        var controller = await cluster.Quorum.ConnectAsync();
        var request = new AlterPartitionReassignmentsRequest
        {
            TimeoutMs = cluster.TimeoutMs,
            AllowReplicationFactorChange = !(keepsFactor && controller.Negotiate(ApiKey.AlterPartitionReassignments) >= 1),
        };
        foreach (var topic in targets.GroupBy(target => target.Partition.Topic, StringComparer.Ordinal))
        {
            request.Topics.Add(new() { Name = topic.Key });
            foreach (var (id, replicas) in topic)
                request.Topics[^1].Partitions.Add(new() { PartitionIndex = id.Partition, Replicas = replicas?.ToList() });
        }

        using var response = await controller.SendAsync(request);
        response.Body.ErrorCode.ThrowIfError("The move", response.Body.ErrorMessage);
        var failed = new SortedDictionary<TopicPartition, (ErrorCode Error, string Reason)>();
        foreach (var topic in response.Body.Responses)
        {
            foreach (
                var partition in topic.Partitions.Where(partition =>
                    partition.ErrorCode is not (ErrorCode.None or ErrorCode.NoReassignmentInProgress)
                )
            )
                failed[new TopicPartition(topic.Name, partition.PartitionIndex)] = (
                    partition.ErrorCode,
                    partition.ErrorCode.Describe(partition.ErrorMessage)
                );
        }

        return failed;
    }

    /// <summary>Lists the moves in progress, in the order of their partitions.</summary>
    public async Task<IReadOnlyList<MoveUnderWay>> ListAsync()
    {
        var controller = await cluster.Quorum.ConnectAsync();
        using var response = await controller.SendAsync(
            new ListPartitionReassignmentsRequest { TimeoutMs = cluster.TimeoutMs, Topics = null }
        );
        response.Body.ErrorCode.ThrowIfError("The moves", response.Body.ErrorMessage);
        return
        [
            .. response
                .Body.Topics.SelectMany(topic =>
                    topic.Partitions.Select(partition => new MoveUnderWay(
                        new TopicPartition(topic.Name, partition.PartitionIndex),
                        partition.Replicas,
                        partition.AddingReplicas,
                        partition.RemovingReplicas
                    ))
                )
                .OrderBy(move => move.Partition),
        ];
    }

    /// <summary>
    /// Returns the lowest replication factor among a topic's partitions. Replicas being added by a reassignment are excluded if the user
    /// may list reassignments.
    /// </summary>
    public async Task<short> ReplicationFactorOfAsync(TopicInfo topic) => (await ReadReplicationFactorsAsync([topic]))[topic.Name];

    /// <summary>Returns the result of <see cref="ReplicationFactorOfAsync"/> for many topics by name, with at most one request.</summary>
    internal async Task<Dictionary<string, short>> ReadReplicationFactorsAsync(IReadOnlyList<TopicInfo> topics)
    {
        var moves = topics.Count == 0 ? null : await ListAsync().IfAllowedAsync();
        var adding = (moves ?? []).ToDictionary(move => move.Partition, move => move.Adding.Count);
        return topics.ToDictionary(
            topic => topic.Name,
            topic => (short)topic.Places.Min(place => place.Info.Replicas.Count - adding.GetValueOrDefault(place.Id)),
            StringComparer.Ordinal
        );
    }

    /// <summary>
    /// Returns the replication factor for a new topic that must be as durable as another. Null selects the cluster default, which is then
    /// at least as high, and grows when brokers join.
    /// </summary>
    public async Task<short?> ReplicationFactorLikeAsync(TopicInfo topic)
    {
        const sbyte DefaultSource = 5;
        var factor = await ReplicationFactorOfAsync(topic);
        var broker = (await cluster.DescribeAsync([])).Brokers.Values.First().Id;
        var settings = await new ConfigClient(cluster)
            .DescribeAsync(ResourceName.Broker(broker), withDocumentation: false, "default.replication.factor")
            .IfAllowedAsync();
        return settings is [{ ConfigSource: DefaultSource, Value: { } usual }] && short.Parse(usual, CultureInfo.InvariantCulture) > factor
            ? null
            : factor;
    }

    /// <summary>
    /// Elects the preferred leaders of these partitions, or of all. With <paramref name="isUnclean"/> any replica may lead, and records may
    /// be lost.
    /// </summary>
    public async Task<ElectLeadersResponse> ElectLeadersAsync(IEnumerable<TopicPartition>? partitions, bool isUnclean = false)
    {
        var controller = await cluster.Quorum.ConnectAsync();
        using var response = await controller.SendAsync(
            new ElectLeadersRequest
            {
                ElectionType = isUnclean ? UncleanElection : PreferredElection,
                TimeoutMs = cluster.TimeoutMs,
                TopicPartitions = partitions
                    ?.ByTopic()
                    .Select(one => new ElectLeadersRequest.ElectableTopic { Topic = one.Topic, Partitions = one.Indexes })
                    .ToList(),
            }
        );
        response.Body.ErrorCode.ThrowIfError("The election");
        return response.Body;
    }
}

/// <summary>A reassignment in progress. The partition has both its old and new replicas until the new replicas are in sync.</summary>
public sealed record MoveUnderWay(
    TopicPartition Partition,
    IReadOnlyList<int> Replicas,
    IReadOnlyList<int> Adding,
    IReadOnlyList<int> Removing
);
