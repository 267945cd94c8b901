using System.Reflection.Metadata;
using System.Reflection.PortableExecutable;
using LogCluster.Amqp;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.KafkaApi.Requests;
using LogCluster.Node.Records;
using LogCluster.QueueService;
using LogCluster.Replication.InSync;
using LogCluster.RocketMq;
using LogCluster.Storage;

namespace LogCluster.Broker.Tests.Protocols;

/// <summary>
/// A protocol reaches records only through the services, which guard them. This reads which members its assembly calls, so no other way
/// of spelling a call gets past it. A new protocol adds its assembly here.
/// </summary>
public sealed class GuardedMembersTests
{
    /// <summary>The types through which records can be read or written without a guard, and the harmless members of each.</summary>
    private static readonly Dictionary<string, string[]> Harmless = new()
    {
        ["Partition"] = ["Faults", "HighWatermark", "IsOffline", "Leadership", "Log", "Reading", "Settings", "TopicPartition"],
        ["PartitionReads"] = ["Check", "CheckLeader", "EndOfEpoch", "FindOffsetAsync", "StalledHighWatermark"],
        ["PartitionLog"] =
        [
            "ConfirmedEpoch",
            "GetActiveProducers",
            "LastRemoval",
            "LeaderEpochs",
            "LogEndOffset",
            "RecoveryReport",
            "RemoteStatus",
            "SizeBytes",
            "UnreadableEndOffset",
        ],
        ["LeaderAppends"] = [],
        ["FollowerAppends"] = [],
        ["RecordDeletion"] = [],
        ["RecordContext"] = [],
        ["SharePartition"] = [],
        ["SharePartitionTable"] = [],
        ["ProduceRouter"] = ["WriteAsync"],
        ["TopicService"] = ["AddPartitionsAsync", "CreateAsync", "CreateMissingAsync", "DeleteAsync"],
        ["InternalProducer"] = ["Owners"],
        ["InternalConsumer"] = [],
        ["QueueFrontend"] = ["Connections", "ExchangeMeters", "Isolation", "Node", "Topology"],
        ["WriterTable"] = [],
        ["NodeLinks"] = [],
        ["LeaderSession"] = [],
    };

    [Theory]
    [InlineData(typeof(ApiTable))]
    [InlineData(typeof(AmqpNode))]
    // This module has its own links, and writes to managed topics as the node. RocketMqSecurityTests covers the preceding checks.
    [InlineData(typeof(RocketMqModule), "NodeLinks", "TryCreateAsync", "WriteAsNodeAsync")]
    public void A_protocol_touches_no_records_past_the_services(Type ofProtocol, params string[] allowed)
    {
        var used = MembersUsedBy(ofProtocol.Assembly.Location).Where(member => Harmless.ContainsKey(member.Type)).ToList();
        Assert.NotEmpty(used);
        var unguarded = used.Where(member =>
            !allowed.Contains(member.Type)
            && !Harmless[member.Type].Concat(allowed).Contains(member.Name.Replace("get_", "", StringComparison.Ordinal))
        );
        Assert.False(unguarded.Any(), $"Call a service instead of {string.Join(", ", unguarded.Select(one => $"{one.Type}.{one.Name}"))}");
    }

    [Fact]
    public void The_guarded_types_exist()
    {
        Type[] ofProjects = [typeof(PartitionLog), typeof(Partition), typeof(RecordContext), typeof(ShareSessions), typeof(QueueNode)];
        var types = ofProjects.SelectMany(known => known.Assembly.GetTypes(), (_, type) => type.Name);
        Assert.Empty(Harmless.Keys.Except(types));
    }

    private static IEnumerable<(string Type, string Name)> MembersUsedBy(string assembly)
    {
        using var file = new PEReader(File.OpenRead(assembly));
        var metadata = file.GetMetadataReader();
        foreach (var member in metadata.MemberReferences.Select(metadata.GetMemberReference))
        {
            if (member.Parent.Kind == HandleKind.TypeReference)
                yield return (
                    metadata.GetString(metadata.GetTypeReference((TypeReferenceHandle)member.Parent).Name),
                    metadata.GetString(member.Name)
                );
        }
    }
}
