using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.QueueService.Links;

namespace LogCluster.Broker.Tests.Protocols;

/// <summary>Pins the request bytes that release 0.11.0 reads and writes. They may change only behind a new feature level.</summary>
public sealed class WireCompatibilityTests
{
    private const string Id = "0102030405060708090a0b0c0d0e0f10";
    private const string Unset = "ffffffffffffffff";

    private static readonly Uuid Queue = new WireReader(Convert.FromHexString(Id)).ReadUuid();
    private static readonly (long, short) Producer = (7, 3);

    [Fact]
    public void Queue_operations_have_the_layouts_of_the_previous_release()
    {
        List<ParticipantCall.EnlistedSettlement> settled =
        [
            new()
            {
                LeaderSession = Queue,
                Offset = 9,
                LeaderEpoch = 2,
                Outcome = 1,
            },
        ];
        Expect(new InitializeProducer("t"), kind: 23, "00 0274 00000000000000000000 01 00");
        Expect(new BeginTransaction("t", Producer, [new("q", 1)]), kind: 23, "01 0274 00000000000000070003 0202710000000100 00");
        Expect(new CommitTransaction("t", Producer), kind: 23, "02 0274 00000000000000070003 01 00");
        Expect(
            new PrepareSettlements(Queue, 1, "t", Producer, settled),
            kind: 24,
            $"00 {Id}00000001 0274 00000000000000070003 02{Id}000000000000000900000002010100 01 00000000 00"
        );
        Expect(
            new StageMessages(Queue, 1, "t", Producer, 5, ["m"u8.ToArray()]),
            kind: 24,
            $"01 {Id}00000001 0274 00000000000000070003 01 02026d 00000005 00"
        );
        Expect(new CommitPrepared(Queue, 1, Producer), kind: 24, $"02 {Id}00000001 01 00000000000000070003 01 01 00000000 00");
        Expect(new AbortPrepared(Queue, 1, Producer), kind: 24, $"03 {Id}00000001 01 00000000000000070003 01 01 00000000 00");
        Expect(
            new CommitSettlements(Queue, 1, Producer, settled),
            kind: 24,
            $"04 {Id}00000001 01 00000000000000070003 02{Id}000000000000000900000002010100 01 00000000 00"
        );
        Expect(new CountMessages(Queue, 1), kind: 11, $"{Id}00000001 00 00");
        Expect(new PurgeMessages(Queue, 1), kind: 11, $"{Id}00000001 01 00");
        Expect(new ReadMessage(Queue, 1, 9), kind: 22, $"{Id}00000001 0000000000000009 ff 00000000 00 01 00");
        Expect(new SkipMessage(Queue, 1, 9, 2, Settlement.Accepted), kind: 22, $"{Id}00000001 0000000000000009 00 00000002 00 01 00");
        Expect(
            new QueueSkip { IsPending = true },
            kind: 22,
            "00000000000000000000000000000000 00000000 0000000000000000 ff 00000000 01 01 00"
        );
        Expect(new CheckGroupUnused("g"), kind: 8, "0267 00000000000000000000000000000000 00 00");
        Expect(new CreateQueueGroup("g", Queue), kind: 8, $"0267 {Id} 01 00");
        Expect(new DeleteQueueGroup("g"), kind: 8, "0267 00000000000000000000000000000000 02 00");
        Expect(new DescribeLeaders([Queue]), kind: 17, $"02{Id} 00 01 01 00");
        Expect(new ListConnections(), kind: 17, "01 01 01 01 00");
        Expect(new CloseConnections([Queue], "r"), kind: 17, $"01 00 02{Id} 0272 00");
        Expect(new DescribeResources(), kind: 17, "01 00 01 01 01000101");
        Expect(new CountLimitUsage("u", "v", "n"), kind: 17, "01 00 01 01 0101070402750276026e");
        Expect(new FindClientId("v", "c"), kind: 17, "01 00 01 01 0102050302760263");
        Expect(new DescribeMetadataOffset(), kind: 17, "01 00 01 01 00");
    }

    [Fact]
    public void Backup_requests_have_the_layout_of_the_previous_release()
    {
        var restore = new RestoreRequest
        {
            Address = "a",
            Key = "k",
            BytesPerSecond = 3,
            ExcludedTopics = ["t"],
            Scope = RestoreScope.Queue,
            Name = "n",
            VirtualHost = "v",
            NewName = "m",
            BackupId = "b",
            AtMs = 4,
            WithUsers = 1,
            ReplicationFactor = 2,
            SkipsDamage = true,
            AllowsUnauthenticated = true,
            IgnoresDiskSpace = true,
            OffsetGap = 6,
        };
        // The previous release skips the last tagged field, which is the offset gap.
        const string RestoreTags = "04 020101 030101 040101 050400000006";
        Expect(RpcCalls.DescribeBackup, new(), $"00 0101 {Unset} {Unset} {Unset} 01 00 01010101 {Unset} ffffff 00");
        Expect(RpcCalls.StopBackup, new(), $"00 0101 {Unset} {Unset} {Unset} 01 00 01010101 {Unset} ffffff 00");
        Expect(RpcCalls.DescribeRestore, new(), $"00 0101 {Unset} {Unset} {Unset} 01 00 01010101 {Unset} ffffff 00");
        Expect(RpcCalls.CancelRestore, new(), $"00 0101 {Unset} {Unset} {Unset} 01 00 01010101 {Unset} ffffff 00");
        Expect(
            RpcCalls.StartBackup,
            new()
            {
                Address = "a",
                Key = "k",
                LagMs = 1,
                RetentionMs = 2,
                BytesPerSecond = 3,
                Include = "i",
                Exclude = "e",
            },
            $"00 0261026b 0000000000000001 0000000000000002 0000000000000003 01 00 01010101 {Unset} ffffff 020002026901020265"
        );
        Expect(RpcCalls.BackUpNow, new() { Topics = ["t"] }, $"00 0101 {Unset} {Unset} {Unset} 020274 00 01010101 {Unset} ffffff 00");
        Expect(
            RpcCalls.ResumeRestoredTopics,
            new() { Topics = ["t"] },
            $"00 0101 {Unset} {Unset} {Unset} 020274 00 01010101 {Unset} ffffff 00"
        );
        Expect(RpcCalls.ListRestorePoints, new() { BackupId = "b" }, $"00 0101 {Unset} {Unset} {Unset} 01 00 0101010262 {Unset} ffffff 00");
        Expect(
            RpcCalls.PreviewRestore,
            restore,
            $"00 0261026b {Unset} {Unset} 0000000000000003 020274 01 026e0276026d0262 0000000000000004 010002 {RestoreTags}"
        );
        Expect(
            RpcCalls.StartRestore,
            restore,
            $"00 0261026b {Unset} {Unset} 0000000000000003 020274 01 026e0276026d0262 0000000000000004 010002 {RestoreTags}"
        );
    }

    private static byte[] BytesOf(string hex) => Convert.FromHexString("0000" + hex.Replace(" ", "", StringComparison.Ordinal));

    private static void Expect(IMessage message, sbyte kind, string hex)
    {
        var decoded = V011WireFormat.Unpack(MessageKinds.Decode(kind, BytesOf(hex)));
        Assert.IsType(message.GetType(), decoded);
        Assert.Equal(BytesOf(hex), VersionPrefix.Encode(decoded));
        Assert.Equal(BytesOf(hex), VersionPrefix.Encode(message));
    }

    private static void Expect<TRequest>(RpcCall<TRequest, BackupResponse> call, TRequest request, string hex)
        where TRequest : class, IMessage<TRequest>, new()
    {
        // The example must set every field, so that a new field cannot be missing from the layout.
        foreach (
            var field in typeof(TRequest)
                .GetProperties()
                .Where(one => one.CanWrite && !one.Name.StartsWith("Unknown", StringComparison.Ordinal))
        )
            Assert.NotEqual(field.GetValue(new TRequest()), field.GetValue(request));
        Assert.Equal(BytesOf(hex), VersionPrefix.Decode<RpcEnvelope>(call.WriteRequest(request).Rpc)!.Body.ToArray());
        var reader = new WireReader(BytesOf(hex));
        Assert.Equal(VersionPrefix.Encode(request), VersionPrefix.Encode(call.ReadRequest(ref reader)));
    }
}
