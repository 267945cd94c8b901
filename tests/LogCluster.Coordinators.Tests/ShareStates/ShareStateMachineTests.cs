using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Coordinators.Tests.ShareStates;

/// <summary>Compares a <see cref="ShareStateMachine"/> with a model that has one entry for each offset.</summary>
public sealed class ShareStateMachineTests
{
    private const int OffsetCount = 60;
    private const int PruneIntervalMs = 100;

    private static readonly Uuid TopicId = new(7);

    public static TheoryData<int> Seeds => [.. Enumerable.Range(1, 20)];

    [Theory]
    [MemberData(nameof(Seeds))]
    public void A_leader_reads_what_was_written_across_snapshots_pruning_and_fail_overs(int seed)
    {
        var random = new Random(seed);
        var fixture = new Fixture(seed);
        var models = new Model?[3];
        for (var step = 0; step < 300; step++)
        {
            var group = random.Next(models.Length);
            var key = new ShareKey($"group {group}", new(TopicId, 0));
            switch (random.Next(30))
            {
                case 0:
                    Assert.Equal(ErrorCode.None, fixture.Call(states => states.DeleteAsync(key)));
                    models[group] = null;
                    break;
                case 1:
                    fixture.FailOver();
                    break;
                case < 5:
                    models[group] = Reset(fixture, key, models[group], random);
                    break;
                case < 14:
                    Read(fixture, key, models[group], random);
                    break;
                default:
                    Write(fixture, key, models[group], random);
                    break;
            }
        }

        Assert.InRange(fixture.Log.LogStartOffset, fixture.Log.LogEndOffset / 2, fixture.Log.LogEndOffset);
    }

    private static Model Reset(Fixture fixture, ShareKey key, Model? model, Random random)
    {
        var next = new Model(Near(model?.StateEpoch, random)) { StartOffset = random.Next(1, 10) };
        var isFenced = next.StateEpoch < model?.StateEpoch;
        var error = fixture.Call(states => states.InitializeAsync(key, next.StateEpoch, next.StartOffset));
        Assert.Equal(isFenced ? ErrorCode.FencedStateEpoch : ErrorCode.None, error);
        if (isFenced)
            return model!;
        if (model is null || next.StartOffset < model.StartOffset)
            return next;
        // A reset forwards keeps what is known, and stops at a record whose dead letter is on its way.
        var end = next.StartOffset;
        (next.StartOffset, next.Serial) = (model.StartOffset, model.Serial);
        for (var offset = model.StartOffset; offset < OffsetCount; offset++)
        {
            var isDying = model.Ranks[offset] % 10 == (int)DeliveryState.Archiving;
            next.Ranks[offset] = offset < end && !isDying ? int.MaxValue : model.Ranks[offset];
        }

        while (next.Ranks.ElementAtOrDefault((int)next.StartOffset) == int.MaxValue)
            next.StartOffset++;
        return next;
    }

    private static void Read(Fixture fixture, ShareKey key, Model? model, Random random)
    {
        var leaderEpoch = Near(model?.LeaderEpoch, random);
        var (error, state) = fixture.Call(states => states.ReadAsync(key, leaderEpoch));
        Assert.Equal(ErrorOf(model, leaderEpoch), error);
        if (model is null || error != ErrorCode.None)
            return;
        model.LeaderEpoch = leaderEpoch;
        var read = new Model(state.StateEpoch);
        foreach (var range in state.Ranges)
            read.Merge(range);
        Assert.Equal((model.StateEpoch, model.StartOffset), (state.StateEpoch, state.StartOffset));
        Assert.Equal(model.Ranks.Select((rank, offset) => offset < model.StartOffset ? null : rank), read.Ranks);
        Assert.Equal(model.Serial, state.Notes?.Serial ?? 0);
    }

    private static void Write(Fixture fixture, ShareKey key, Model? model, Random random)
    {
        var first = random.Next(OffsetCount - 8);
        DeliveryState[] states = [DeliveryState.Available, DeliveryState.Available, .. Enum.GetValues<DeliveryState>()];
        var range = new StateRange(first, first + random.Next(8), states[random.Next(states.Length)], (short)random.Next(1, 4));
        var change = new ShareState(Near(model?.StateEpoch, random), Near(model?.LeaderEpoch, random), random.Next(20), DoneCount: 0)
        {
            Ranges = [range],
            Notes = new() { Serial = random.Next(1, 100) },
        };
        var expected = ErrorOf(model, change.LeaderEpoch);
        if (expected == ErrorCode.None && (model!.LeaderEpoch is null || change.StateEpoch != model.StateEpoch))
            expected = ErrorCode.FencedStateEpoch;
        Assert.Equal(expected, fixture.Call(coordinator => coordinator.WriteAsync(key, change)));
        if (model is null || expected != ErrorCode.None)
            return;
        model.LeaderEpoch = change.LeaderEpoch;
        model.StartOffset = Math.Max(model.StartOffset, change.StartOffset);
        model.Serial = Math.Max(model.Serial, change.Notes.Serial);
        model.Merge(range);
    }

    private static ErrorCode ErrorOf(Model? model, int leaderEpoch) =>
        model is null ? ErrorCode.InvalidRequest
        : leaderEpoch < model.LeaderEpoch ? ErrorCode.FencedLeaderEpoch
        : ErrorCode.None;

    /// <summary>Mostly the epoch itself, and sometimes a neighbour.</summary>
    private static int Near(int? epoch, Random random) => (epoch ?? 5) + (random.Next(4) == 0 ? random.Next(-1, 2) : 0);

    private sealed class Model(int stateEpoch)
    {
        public int StateEpoch => stateEpoch;

        /// <summary>Null until a leader has read the state.</summary>
        public int? LeaderEpoch { get; set; }

        public long StartOffset { get; set; }

        public long Serial { get; set; }

        /// <summary>How far each offset has come: done is final, then the delivery count decides, and then the state.</summary>
        public int?[] Ranks { get; } = new int?[OffsetCount];

        public void Merge(StateRange range)
        {
            for (var offset = range.First; offset <= range.Last; offset++)
                Ranks[offset] = Math.Max(Ranks[offset] ?? 0, range.IsDone ? int.MaxValue : (10 * range.DeliveryCount) + (int)range.State);
        }
    }

    private sealed class Fixture : CoordinatorFixture<ShareCoordinator>, IShareContext
    {
        public Fixture(int seed)
            : base(seed)
        {
            var image = new MetadataImageBuilder();
            image.Apply(new TopicRecord { Name = "jobs", TopicId = TopicId });
            image.Apply(new PartitionRecord { TopicId = TopicId });
            Image = image.Build(nextOffset: 2);
            Config = NodeConfig.Of(
                ("share.coordinator.snapshot.update.records.per.snapshot", $"{seed % 5}"),
                ("share.coordinator.state.topic.prune.interval.ms", $"{PruneIntervalMs}")
            );
            Begin();
        }

        public MetadataImage Image { get; }

        public NodeConfig Config { get; }

        public void DeleteBelow(int partition, long offset) => Log.LogStartOffset = Math.Max(Log.LogStartOffset, offset);

        protected override ShareCoordinator Create() => new(this, Node.Time);
    }
}
