using LogCluster.Core;
using LogCluster.Replication.InSync;
using LogCluster.Simulation.Disk;
using LogCluster.Simulation.InjectedBugs;
using LogCluster.Storage;
using LogCluster.Storage.Disk;
using Microsoft.Extensions.Time.Testing;

namespace LogCluster.Replication.Tests.InSync;

public sealed class InSyncChangeQueueTests
{
    private static readonly NodeId Leader = new(1);
    private static readonly NodeId Follower = new(2);

    private static PartitionLeadership Lead(int epoch, int partitionEpoch) =>
        new(Leader, new LeaderEpoch(epoch), partitionEpoch, [Leader, Follower], [Leader]);

    private static Partition Open(IDisk disk, TimeProvider time, Action<Partition>? proposed = null)
    {
        disk.CreateDirectory("/t-0");
        var log = PartitionLog.Open(disk, "/t-0", new TopicPartition("t", 0), LogConfig.Default, new LogOpenOptions());
        return new Partition(
            new Uuid(3),
            log,
            PartitionSettings.Default,
            Lead(1, 1),
            new ReplicationContext(Leader, time, new ReferenceController(Leader, Follower)) { Proposed = proposed }
        );
    }

    /// <summary>The follower has the whole log, so after its fetch the leader proposes adding it.</summary>
    private static PartitionRead Fetch(Partition partition, bool noteProgress = true) =>
        partition.Reading.ReadAsReplica(
            new ReplicaFetch(Follower, 100, LeaderEpoch.None, LeaderEpoch.None, 0, 0),
            1 << 20,
            minOneBatch: true,
            noteProgress
        );

    /// <summary>A lost proposal would block every later change of the ISR.</summary>
    [Fact]
    public async Task A_proposal_is_sent_again_after_an_unexpected_failure()
    {
        var requests = 0;
        var controller = new Controller(proposals =>
            ++requests == 1
                ? throw new ArgumentException("unexpected")
                : [.. proposals.Select(proposal => new AlterPartitionResult(ErrorCode.None, proposal.LeaderEpoch, 2, [Leader, Follower]))]
        );
        using var queue = new InSyncChangeQueue(controller, TimeProvider.System);
        var time = new FakeTimeProvider();
        var partition = Open(new SimulatedDisk(0, time), time, queue.Submit);
        Fetch(partition);
        await Assert.ThrowsAsync<ArgumentException>(queue.RunAsync);

        var restarted = queue.RunAsync();
        queue.Stop();
        await restarted;

        Assert.Null(partition.PendingProposal);
        Assert.Equal(2, partition.Leader!.InSync.Members.Length);
    }

    /// <summary>A proposal that replaces another one is sent, although its partition was submitted for both.</summary>
    [Fact]
    public async Task Only_the_newest_proposal_of_a_partition_is_sent()
    {
        var sent = new List<InSyncProposal>();
        using var queue = new InSyncChangeQueue(
            new Controller(proposals =>
            {
                sent.AddRange(proposals);
                return [.. proposals.Select(_ => AlterPartitionResult.Refused(ErrorCode.InvalidUpdateVersion))];
            }),
            TimeProvider.System
        );
        var time = new FakeTimeProvider();
        var partition = Open(new SimulatedDisk(0, time), time, queue.Submit);
        Fetch(partition);
        partition.Apply(Lead(1, 2));
        Fetch(partition);

        var run = queue.RunAsync();
        queue.Stop();
        await run;

        Assert.Equal(2, Assert.Single(sent).PartitionEpoch);
    }

    /// <summary>
    /// A file for each partition would make a failover with thousands of them slow, and fetches would find no leader meanwhile.
    /// </summary>
    [Fact]
    public void A_new_leader_epoch_waits_for_no_disk()
    {
        var time = new FakeTimeProvider();
        var disk = new WatchedDisk(new SimulatedDisk(0, time));
        var partition = Open(disk, time);
        disk.Renaming = () => Assert.Fail("a file was replaced");

        partition.Apply(Lead(2, 2));

        Assert.Equal(ErrorCode.None, Fetch(partition, noteProgress: false).Error);
        Assert.Equal(new LeaderEpoch(2), partition.Log.LeaderEpochs.Latest);
    }

    private sealed class Controller(Func<IReadOnlyList<InSyncProposal>, IReadOnlyList<AlterPartitionResult>> response) : IInSyncChanges
    {
        public Task<IReadOnlyList<AlterPartitionResult>> ProposeAsync(IReadOnlyList<InSyncProposal> proposals) =>
            Task.FromResult(response(proposals));
    }

    private sealed class WatchedDisk(IDisk disk) : DiskDecorator(disk)
    {
        public Action? Renaming { get; set; }

        public override void Rename(string from, string to)
        {
            Renaming?.Invoke();
            base.Rename(from, to);
        }
    }
}
