using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Node.Partitions;
using LogCluster.Node.Records;
using LogCluster.Node.Replication;
using LogCluster.Protocol;
using LogCluster.Storage.Directories;

namespace LogCluster.KafkaApi.Cluster;

/// <summary>
/// Handles AlterReplicaLogDirs 1-2 (KIP-113): starts moving replicas between this node's log directories. DescribeLogDirs reports the
/// progress. For a replica that this node does not host yet, records the preferred directory and returns REPLICA_NOT_AVAILABLE.
/// </summary>
public sealed class AlterReplicaLogDirsHandler(PartitionFinder finder, PartitionTable partitionTable, DirectoryMoves moves)
    : ApiHandler<AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse>
{
    protected override Admission Authorize(AlterReplicaLogDirsRequest request, RequestContext context) =>
        Require(context.Access.Check(AclOperation.Alter, Resource.Cluster), fault => Respond(request, (_, _) => fault.Code));

    protected override IEnumerable<string> ChangesOf(AlterReplicaLogDirsRequest request, AlterReplicaLogDirsResponse response) =>
        from topic in response.Results
        where topic.Partitions.Exists(partition => partition.ErrorCode is ErrorCode.None or ErrorCode.ReplicaNotAvailable)
        select $"chose log directories for topic/{topic.TopicName}";

    protected override ValueTask<AlterReplicaLogDirsResponse?> HandleAsync(AlterReplicaLogDirsRequest request, RequestContext context) =>
        new(Respond(request, Move));

    internal static AlterReplicaLogDirsResponse Respond(AlterReplicaLogDirsRequest request, Func<TopicPartition, string, ErrorCode> move)
    {
        var results =
            from directory in request.Dirs
            from topic in directory.Topics
            from index in topic.Partitions.Distinct()
            let error = move(new TopicPartition(topic.Name, index), Path.TrimEndingDirectorySeparator(directory.Path))
            select (
                topic.Name,
                Result: new AlterReplicaLogDirsResponse.AlterReplicaLogDirPartitionResult { PartitionIndex = index, ErrorCode = error }
            );
        var response = new AlterReplicaLogDirsResponse();
        foreach (var topic in results.GroupBy(one => one.Name, one => one.Result, StringComparer.Ordinal))
            response.Results.Add(new() { TopicName = topic.Key, Partitions = [.. topic] });
        return response;
    }

    private ErrorCode Move(TopicPartition name, string path)
    {
        if (!PartitionDirectoryName.FitsFutureName(name))
            return ErrorCode.InvalidTopicException;
        var directories = partitionTable.Directories;
        if (directories.ForPartitions.FirstOrDefault(directory => directory.Path == path) is not { } target)
            return directories.Unopened.Any(offline => offline.Path == path) ? ErrorCode.KafkaStorageError : ErrorCode.LogDirNotFound;
        if (target.IsOffline)
            return ErrorCode.KafkaStorageError;
        if (target.IsCordoned)
            return ErrorCode.InvalidReplicaAssignment;
        if (partitionTable.Find(name.Topic, name.Partition) is not { } partition)
            return PreferDirectory(name, target);
        if (partition.IsOffline)
            return ErrorCode.KafkaStorageError;
        try
        {
            moves.Begin(partition, target);
            return ErrorCode.None;
        }
        catch (IOException)
        {
            return ErrorCode.KafkaStorageError;
        }
    }

    private ErrorCode PreferDirectory(TopicPartition name, LogDirectory target)
    {
        var error = finder.WhyMissing(TopicKey.Named(name.Topic), name.Partition);
        // NOT_LEADER_OR_FOLLOWER: the partition exists, but has no replica here yet.
        if (error != ErrorCode.NotLeaderOrFollower)
            return error;
        partitionTable.PreferDirectory(name, target.Id);
        return ErrorCode.ReplicaNotAvailable;
    }
}
