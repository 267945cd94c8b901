using System.Buffers.Binary;
using LogCluster.Core.Wire;
using LogCluster.Protocol;

namespace LogCluster.Simulation.Groups;

/// <summary>The fields of the group protocol that only consumers interpret.</summary>
internal static class GroupProtocol
{
    public const string Type = "consumer";
    public const string Assignor = "in-turn";
    public const short FetchOffsetsVersion = 9;

    /// <param name="otherTopics">They do not exist, so no member gets their partitions.</param>
    public static byte[] Subscription(params string[] otherTopics)
    {
        using var writer = new WireWriter();
        VersionPrefix.Write(writer, new ConsumerProtocolSubscription { Topics = [GroupPlan.Topic, .. otherTopics] }, version: 1);
        return writer.WrittenSpan.ToArray();
    }

    /// <summary>Assigns the partitions to the members in turn.</summary>
    public static List<SyncGroupRequest.SyncGroupRequestAssignment> Assign(JoinGroupResponse joined, int partitionCount) =>
        [
            .. joined.Members.Select(
                (member, index) =>
                    new SyncGroupRequest.SyncGroupRequestAssignment
                    {
                        MemberId = member.MemberId,
                        Assignment = Encode(
                            Enumerable.Range(0, partitionCount).Where(partition => partition % joined.Members.Count == index)
                        ),
                    }
            ),
        ];

    /// <summary>A non-member commits with an empty id and generation -1.</summary>
    public static OffsetCommitRequest Commit(
        string group,
        string memberId,
        string? instanceId,
        int generation,
        IEnumerable<(int Partition, long Offset)> positions
    ) =>
        new()
        {
            GroupId = group,
            GenerationIdOrMemberEpoch = generation,
            MemberId = memberId,
            GroupInstanceId = instanceId,
            Topics =
            [
                new()
                {
                    Name = GroupPlan.Topic,
                    Partitions =
                    [
                        .. positions.Select(position => new OffsetCommitRequest.OffsetCommitRequestPartition
                        {
                            PartitionIndex = position.Partition,
                            CommittedOffset = position.Offset,
                            CommittedMetadata = "",
                        }),
                    ],
                },
            ],
        };

    /// <summary>Asks for the committed offsets of a group.</summary>
    public static OffsetFetchRequest FetchOffsets(string group, int partitionCount) =>
        new()
        {
            Groups =
            [
                new()
                {
                    GroupId = group,
                    Topics = [new() { Name = GroupPlan.Topic, PartitionIndexes = [.. Enumerable.Range(0, partitionCount)] }],
                },
            ],
        };

    private static byte[] Encode(IEnumerable<int> partitions)
    {
        var bytes = new List<byte>();
        Span<byte> number = stackalloc byte[sizeof(int)];
        foreach (var partition in partitions)
        {
            BinaryPrimitives.WriteInt32BigEndian(number, partition);
            bytes.AddRange(number);
        }

        return [.. bytes];
    }

    public static List<int> Decode(ReadOnlySpan<byte> assignment)
    {
        var partitions = new List<int>();
        for (; assignment.Length >= sizeof(int); assignment = assignment[sizeof(int)..])
            partitions.Add(BinaryPrimitives.ReadInt32BigEndian(assignment));
        return partitions;
    }
}
