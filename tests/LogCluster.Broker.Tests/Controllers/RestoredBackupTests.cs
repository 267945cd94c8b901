using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Rules;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Net;
using LogCluster.Storage.Disk;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Controllers;

/// <summary>
/// Nodes 1 to 3 and broker 4 are the original. The machines 5 to 8 get copies of their disks, and run them with the same ids.
/// </summary>
public sealed class RestoredBackupTests : IDisposable
{
    private const int Count = 4;

    private static readonly string[] Roles =
    [
        ClusterNodes.BothRoles,
        ClusterNodes.BothRoles,
        ClusterNodes.BothRoles,
        ClusterNodes.BrokerRole,
    ];

    private readonly TestCluster _cluster = TestCluster.Unstarted([.. Roles, .. Roles], ("controller.quorum.voters", ""));
    private string _source = "-1";

    public RestoredBackupTests()
    {
        _cluster.Overrides = machine =>
            [
                ("node.id", $"{((machine - 1) % Count) + 1}"),
                (
                    "controller.quorum.bootstrap.servers",
                    machine <= Count ? "node1:9093,node2:9093,node3:9093" : "node5:9093,node6:9093,node7:9093"
                ),
                ("controller.quorum.auto.join.enable", machine % Count == 0 ? "false" : "true"),
                (CopiedNode.RestoreKey, _source),
            ];
        _cluster.StartAll();
        _cluster.WaitForVoters(1, 2, 3);
        _cluster.Run(() => _cluster.CreateReplicatedAsync("t", 1, (TopicPartitioners.SettingKey, "crc32")));
        _cluster.Start(Count);
        Produce("a");
        // The copies are from different moments, and the metadata comes from the oldest.
        Copy(1, "/data");
        Produce("b");
        for (var id = 2; id <= Count; id++)
            Copy(id, "/data");
    }

    [Theory]
    [InlineData(5, true)]
    [InlineData(6, false)]
    [InlineData(8, true)]
    public void A_copy_refuses_to_start_and_names_the_option(int machine, bool hasAddressesFile)
    {
        if (!hasAddressesFile)
            _cluster.Machine(machine).Disk.DeleteFile("/data/addresses");
        var refusal = Assert.Throws<InvalidDataException>(() => _cluster.Start(machine)).Message;
        Assert.Contains("controllers are at node1:9093, node2:9093, node3:9093", refusal, StringComparison.Ordinal);
        Assert.Contains("logcluster.restore.from.controller=1", refusal, StringComparison.Ordinal);
    }

    [Fact]
    public void A_copy_that_is_to_be_restored_refuses_the_controllers_of_the_original()
    {
        _source = "1";
        var overrides = _cluster.Overrides;
        _cluster.Overrides = machine =>
            [.. overrides(machine), ("controller.quorum.bootstrap.servers", "node1:9093,node2:9093,node3:9093")];
        var refusal = Assert.Throws<InvalidDataException>(() => _cluster.Start(7)).Message;
        Assert.Contains("still lists controllers of the original cluster", refusal, StringComparison.Ordinal);
    }

    [Fact]
    public void Copies_become_a_cluster_of_their_own_that_never_connects_to_the_original()
    {
        _source = "1";
        var dialled = new SortedSet<string>(StringComparer.Ordinal);
        int[] copies = [8, 7, 6, 5];
        foreach (var machine in copies)
            ((SimulatedNetwork)_cluster.Machine(machine).Network).Connecting = peer => dialled.Add(peer.Host);
        var started = Task.WhenAll(copies.Select(_cluster.Begin));
        _cluster.Run(() => started);
        _cluster.Run(() => _cluster.Delay(TimeSpan.FromMinutes(1)));
        Assert.Equal(["node5", "node6", "node7"], dialled.Where(host => host != "node8"));
        Assert.Equal(["a", "b"], Read(Count));

        // The option does nothing at the next start, and the others have become voters.
        _cluster.Stop(5);
        _cluster.Run(6, connection => connection.CreateTopicAsync("only-in-the-copy"));
        _cluster.Start(5);
        Assert.Equal(Count, _cluster.Log.Count(entry => entry.EventId == EventIds.CopyRestored));
        Produce("c");
        Assert.Equal(["a", "b", "c"], Read(0));
        Assert.Equal(["a", "b"], Read(Count));
        Assert.Empty(_cluster.Failures);
    }

    /// <summary>The metadata log stores this setting in a NoOpRecord.</summary>
    [Fact]
    public void A_restored_copy_preserves_the_partitioner_of_a_topic()
    {
        // Only the copies publish metadata from here on.
        for (var id = 1; id <= Count; id++)
            _cluster.Kill(id);
        _source = "1";
        var started = Task.WhenAll(Enumerable.Range(Count + 1, Count).Select(_cluster.Begin));
        _cluster.Run(() => started);
        Assert.Equal("crc32", _cluster.Image.ConfigsOf(ConfigResource.Topic("t")).GetValueOrDefault(TopicPartitioners.SettingKey));
    }

    [Fact]
    public void A_node_that_moves_and_keeps_its_controllers_is_no_copy()
    {
        _cluster.Stop(Count);
        var before = _cluster.Overrides;
        _cluster.Overrides = _ => before(Count);
        _cluster.Start(2 * Count);
        Assert.Empty(_cluster.Node(2 * Count).ReasonsNotReady);
    }

    [Theory]
    [InlineData("broker,controller")]
    [InlineData("broker")]
    public void A_copy_with_static_voters_refuses_to_start_until_its_former_addresses_are_deleted(string otherRoles)
    {
        using var cluster = new TestCluster(["broker,controller", otherRoles, otherRoles]);
        cluster.Stop(1);
        var disk = cluster.Machine(1).Disk;
        disk.ReplaceText("/data/addresses", disk.TryReadHint("/data/addresses")!.Replace("node", "original", StringComparison.Ordinal));
        var refusal = Assert.Throws<InvalidDataException>(() => cluster.Start(1)).Message;
        Assert.Contains("controllers are at original1:9093", refusal, StringComparison.Ordinal);
        cluster.Kill(1);
        disk.DeleteFile("/data/addresses");
        cluster.Start(1);
    }

    private void Produce(string value) =>
        _cluster.Run(async () =>
        {
            using var connection = await _cluster.ConnectAsync((await _cluster.DescribeAsync(1, "t")).LeaderId);
            Assert.Equal(ErrorCode.None, (await connection.ProduceAsync("t", Batches.Of(value))).ErrorCode);
        });

    /// <param name="shift">The number of a machine minus the id of its node.</param>
    private List<string?> Read(int shift)
    {
        List<string?> values = [];
        _cluster.Run(async () =>
        {
            await _cluster.UntilInSyncAsync(1 + shift, "t", 3);
            using var connection = await _cluster.ConnectAsync((await _cluster.DescribeAsync(1 + shift, "t")).LeaderId + shift);
            values.AddRange(Batches.ValuesOf((await connection.CallAsync(Fetch(12, "t", Uuid.Zero, 0), version: 12)).Only().Records));
        });
        return values;
    }

    private void Copy(int id, string directory)
    {
        var (from, to) = (_cluster.Machine(id).Disk, _cluster.Machine(id + Count).Disk);
        to.CreateDirectory(directory);
        foreach (var path in from.ListFiles(directory).Select(name => $"{directory}/{name}"))
            to.ReplaceFile(path, from.ReadAllBytes(path));
        foreach (var name in from.ListDirectories(directory))
            Copy(id, $"{directory}/{name}");
    }

    public void Dispose() => _cluster.Dispose();
}
