using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Decides ElectLeaders. A preferred election moves leadership to the first replica if it is in sync (KIP-183). An unclean election gives a
/// partition without a leader its most complete active replica, at the risk of losing records (KIP-460). Partitions beyond the limit of one
/// request get an error.
/// </summary>
internal sealed class RequestedElections(ControllerState state)
{
    public const sbyte Preferred = 0;
    public const sbyte Unclean = 1;

    private static readonly Fault NotNeeded = new(ErrorCode.ElectionNotNeeded, "Leader election not needed for topic partition.");

    private readonly MetadataImage _image = state.Image;
    private readonly ClusterView _view = state.View;
    private readonly List<IMetadataRecord> _records = [];
    private readonly HashSet<TopicIdPartition> _elected = [];

    public MetadataDecision<ElectLeadersResponse> Decide(ElectLeadersRequest request)
    {
        if (request.ElectionType is not (Preferred or Unclean))
            return new(RejectType(request), []);
        var response = new ElectLeadersResponse();
        if (request.TopicPartitions is null)
        {
            foreach (var topic in _image.Topics.Values)
                response.ReplicaElectionResults.Add(Elect(topic.Name, topic.Partitions.Keys, request.ElectionType, reportsUnneeded: false));
        }
        else
        {
            foreach (var requested in request.TopicPartitions)
                response.ReplicaElectionResults.Add(
                    Elect(requested.Topic, requested.Partitions, request.ElectionType, reportsUnneeded: true)
                );
        }

        return new(response, _records);
    }

    private ElectLeadersResponse.ReplicaElectionResult Elect(string topic, IEnumerable<int> partitions, sbyte type, bool reportsUnneeded)
    {
        var result = new ElectLeadersResponse.ReplicaElectionResult { Topic = topic };
        foreach (var partition in partitions)
        {
            var fault = Elect(topic, partition, type);
            if (reportsUnneeded || fault?.Code != ErrorCode.ElectionNotNeeded)
                result.PartitionResult.Add(Result(partition, fault));
        }

        return result;
    }

    private Fault? Elect(string name, int index, sbyte type)
    {
        if (_image.FindTopic(name) is not { } topic)
            return new Fault(ErrorCode.UnknownTopicOrPartition, $"No such topic as {Excerpt.Of(name)}");
        if (!topic.Partitions.TryGetValue(index, out var partition))
            return new Fault(ErrorCode.UnknownTopicOrPartition, $"No such partition as {name}-{index}");
        if (type == Preferred ? partition.Leader == partition.PreferredLeader : partition.Leader != NodeId.None)
            return NotNeeded;
        if (!_elected.Add(new TopicIdPartition(topic.Id, index)))
            return null;
        if (_records.Count >= PartitionSweep.RecordsMax)
            return new Fault(ErrorCode.PolicyViolation, "Excessively large number of records per request.");
        var key = new TopicIdPartition(topic.Id, index);
        var usesLogs = type != Preferred && _view.AwaitsLogs(partition) && partition.Replicas.Any(_view.IsActive);
        if (usesLogs && state.LogEnds?.Covers(key, _view) != true)
            return new Fault(
                ErrorCode.EligibleLeadersNotAvailable,
                "The replicas have not reported their log end offsets yet. Retry in a few seconds."
            );
        var election = type == Preferred ? Election.Preferred : Election.UncleanByOperator;
        var change = usesLogs
            ? ElectionByLogs.ElectWithoutWaiting(_view, topic, index, [.. state.LogEnds!.Of(key, _view)])
            : new PartitionChangeBuilder(_view, topic, index, partition) { Election = election }.Build();
        if (change is null)
        {
            return type == Preferred
                ? new Fault(ErrorCode.PreferredLeaderNotAvailable, "The preferred leader was not available.")
                : new Fault(ErrorCode.EligibleLeadersNotAvailable, "Eligible topic partition leaders are not available.");
        }

        _records.Add(change);
        return null;
    }

    private static ElectLeadersResponse RejectType(ElectLeadersRequest request)
    {
        var fault = new Fault(ErrorCode.InvalidRequest, $"Unknown election type {request.ElectionType}");
        return new ElectLeadersResponse
        {
            ErrorCode = fault.Code,
            ReplicaElectionResults = (request.TopicPartitions ?? []).ConvertAll(topic => new ElectLeadersResponse.ReplicaElectionResult
            {
                Topic = topic.Topic,
                PartitionResult = [.. topic.Partitions.Select(partition => Result(partition, fault))],
            }),
        };
    }

    private static ElectLeadersResponse.PartitionResult Result(int partition, Fault? fault) =>
        new()
        {
            PartitionId = partition,
            ErrorCode = fault?.Code ?? ErrorCode.None,
            ErrorMessage = fault?.Message,
        };
}
