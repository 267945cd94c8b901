using LogCluster.Core.Wire;
using LogCluster.Golden;
using LogCluster.Golden.Messages;
using LogCluster.Protocol.GroupRecords;

namespace LogCluster.Protocol.Tests;

/// <summary>The vectors under tests/golden/messages, written by Apache Kafka 4.4.0.</summary>
public sealed class GoldenTests
{
    private static readonly string Folder = Path.Combine(GoldenFiles.RepositoryRoot(), "tests", "golden", "messages");

    [Fact]
    public void Every_vector_is_decoded_and_encoded()
    {
        var reports = new MessagesCheck().Run(Folder).ToList();
        Assert.Empty(reports.SelectMany(report => report.Failures));
        Assert.True(reports.Sum(report => report.Checked) >= 2_392);
        // Only headers.json contains APIs without a schema here.
        Assert.All(reports.Where(report => report.Kind != "messages/headers"), report => Assert.Equal(0, report.Skipped));
    }

    [Fact]
    public void Every_version_of_every_schema_has_a_vector()
    {
        var vectors = Vectors().Select(vector => (vector.Schema, vector.Version)).ToHashSet();
        // Kafka cannot write these.
        Type[] own =
        [
            typeof(ExchangeState),
            typeof(ExchangeMessage),
            typeof(ExchangeReport),
            typeof(StoreRoot),
            typeof(StoreIndex),
            typeof(StorePage),
            typeof(QueueNotes),
            typeof(QueueOutline),
            typeof(DeclaredNotes),
            typeof(RestorePoint),
            typeof(StandbyState),
            typeof(SourceConfig),
            typeof(GroupNotes),
            typeof(TrafficReport),
            typeof(OffsetChangeKey),
            typeof(OffsetChangeValue),
            typeof(FirstReadKey),
            typeof(FirstReadValue),
            typeof(RocketMqGroup),
            typeof(RocketMqMemberData),
            typeof(MemberReport),
            typeof(MemberList),
            typeof(LockQueues),
            typeof(UnlockQueues),
            typeof(LockedQueues),
            typeof(ResetGroupOffsets),
            typeof(InspectGroup),
            typeof(Shared),
            .. SchemaFiles
                .Read("src/foundations/LogCluster.Protocol/Schemas/Rpc")
                .Select(message => SchemaFiles.TypeOf(message.Name).Class),
        ];
        foreach (var type in MessageType.All.ExceptBy(own, type => type.Class))
        {
            for (var version = type.LowestVersion; version <= type.HighestVersion; version++)
                Assert.Contains((type.Class.Name, version), vectors);
        }
    }

    [Fact]
    public void Every_truncated_message_is_refused()
    {
        var checkedCount = 0;
        foreach (var vector in Vectors())
        {
            var type = MessageType.Find(vector.Schema)!;
            for (var length = 0; length < vector.Body.Length; length++, checkedCount++)
            {
                var reader = new WireReader(vector.Body.AsMemory(0, length));
                type.Read(ref reader, vector.Version);
                Assert.True(reader.Failed, $"{vector} cut to {length} bytes of {vector.Body.Length} is read");
            }
        }

        Assert.True(checkedCount > 400_000);
    }

    private static IEnumerable<MessageVector> Vectors() =>
        Directory
            .EnumerateFiles(Folder, "*.jsonl")
            .Where(file => Path.GetFileName(file) != "specials.jsonl")
            .SelectMany(MessageVector.ReadFile);
}
