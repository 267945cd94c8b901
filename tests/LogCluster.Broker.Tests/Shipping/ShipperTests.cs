using System.Collections.Immutable;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Protocol.Rpc;
using LogCluster.Simulation;

namespace LogCluster.Broker.Tests.Shipping;

/// <summary>Ships numbers from a source whose leaders fail to a target that loses messages and refuses some batches.</summary>
public sealed class ShipperTests
{
    private const int RecordCount = 150;
    private const int PartitionCount = 3;

    private static readonly Uuid Old = new(1);
    private static readonly Uuid New = new(2);
    private static readonly ImmutableList<int> All = [.. Enumerable.Range(0, RecordCount)];

    [Fact]
    public void Each_record_arrives_once_and_in_order_or_is_taken_back() => Seeds.Pass(random => Compare(random, ShippingRules.Default));

    [Fact]
    public void The_model_notices_new_sequences_after_a_fail_over() => Seeds.Catch(random => Compare(random, new ForgetsSequences()));

    [Fact]
    public void The_model_notices_errors_that_count_as_deliveries() => Seeds.Catch(random => Compare(random, new IgnoresErrors()));

    [Theory]
    [InlineData(null, ErrorCode.UnknownTopicId, 0, true)]
    [InlineData(null, ErrorCode.UnknownTopicId, 11, false)]
    [InlineData("former", ErrorCode.TopicAuthorizationFailed, 0, true)]
    [InlineData("former", ErrorCode.RequestTimedOut, 0, false)]
    [InlineData("target", ErrorCode.TopicAuthorizationFailed, 0, false)]
    [InlineData("target", ErrorCode.UnknownServerError, 0, false)]
    public void A_shipment_is_planned_again_only_if_its_topic_is_gone(string? oldName, ErrorCode error, long imageOffset, bool isGone)
    {
        var random = new Random(1);
        var target = new Target(random, oldName, error);
        var stored = new Shipment(Old, [new(0, [RecordOf(0)], ProducerId: 1_000)], imageOffset);
        var source = Ship(random, new(All, [0], stored, []), target, ShippingRules.Default);
        Assert.Equal(isGone ? 0 : RecordCount, source.Left.Count);
        Assert.Equal(isGone ? null : stored, source.InFlight);
        Assert.Equal(isGone, target.Arrived.Concat(source.TakenBack).Contains(0));
    }

    private static void Compare(Random random, ShippingRules rules)
    {
        var target = new Target(random);
        var source = Ship(random, new(All, [], null, []), target, rules);
        Assert.Equal(Enumerable.Range(0, RecordCount), target.Arrived.Concat(source.TakenBack).Order());
        Assert.All(target.Arrived.GroupBy(number => number % PartitionCount), numbers => Assert.Equal(numbers.Order(), numbers));
        Assert.Equal(All.Where(IsAwkward), source.TakenBack.Order());
        Assert.Null(source.InFlight);
    }

    /// <summary>Lets one leader after the other ship, and returns what is stored at the end.</summary>
    private static SourceState Ship(Random random, SourceState stored, Target target, ShippingRules rules)
    {
        var world = new SimulatedWorld(random.Next());
        var node = world.AddNode("leader");
        var shipping = node.Run(async () =>
        {
            for (var leader = 0; leader < 300 && stored.Left.Count > 0; leader++)
            {
                var source = new Source(random, stored);
                await new Shipper(source, target, rules, node.Time).ShipAllAsync();
                stored = source.Committed;
            }
        });
        world.RunUntil(shipping, TimeSpan.FromHours(1), "the shipping");
        return stored;
    }

    private static OutgoingRecord RecordOf(int number) => new(null, null, [], TimestampMs: number);

    private static IEnumerable<int> NumbersOf(OutgoingBatch batch) => batch.Records.Select(record => (int)record.TimestampMs!);

    private static bool IsAwkward(int number) => number % 37 == 36;

    /// <param name="Planned">The numbers in the shipment.</param>
    private sealed record SourceState(
        ImmutableList<int> Left,
        ImmutableList<int> Planned,
        Shipment? InFlight,
        ImmutableList<int> TakenBack
    );

    private sealed class Source(Random random, SourceState loaded) : IShipmentSource
    {
        private SourceState _state = loaded;

        public SourceState Committed { get; private set; } = loaded;

        public bool IsClosed { get; private set; }

        public string Topic => "target";

        public Sender? Owner => null;

        public bool IsEmpty => _state.Left.IsEmpty;

        public WaitReason? WaitReason => null;

        /// <summary>A leader may fail before or after its commit is replicated.</summary>
        public Task<bool> RunAndReplicateAsync(Action step)
        {
            step();
            IsClosed = random.Next(8) == 0;
            if (!IsClosed || random.Next(2) == 0)
                Committed = _state;
            return Task.FromResult(!IsClosed);
        }

        public Shipment? Resume() => _state.InFlight;

        public Shipment? Plan(int recordsMax)
        {
            _state = _state with { Planned = [.. _state.Left.Take(Math.Min(recordsMax, random.Next(1, 8)))] };
            var batches = _state.Planned.GroupBy(number => number % PartitionCount, RecordOf);
            return new(New, [.. batches.Select(batch => new OutgoingBatch(batch.Key, [.. batch]))]);
        }

        public void Store(Shipment? shipment) => _state = _state with { InFlight = shipment };

        public void OnError(OutgoingBatch batch, ErrorCode error) => Assert.NotEqual(ErrorCode.None, error);

        public void Complete(IReadOnlyList<OutgoingBatch> refused)
        {
            var kept = refused.SelectMany(NumbersOf).ToList();
            var atFault = kept.Count == 1 ? kept : [];
            _state = new(
                _state.Left.RemoveRange(_state.Planned.Except(kept).Concat(atFault)),
                [],
                null,
                _state.TakenBack.AddRange(atFault)
            );
        }
    }

    /// <summary>Treats batches as a partition does: it drops the last one of a producer if it comes again, and refuses a gap.</summary>
    /// <param name="oldName">The name of the topic <see cref="Old"/>, which fails every batch; null if it is deleted.</param>
    private sealed class Target(Random random, string? oldName = null, ErrorCode oldError = ErrorCode.None) : IInternalProducer
    {
        private readonly Dictionary<(long ProducerId, int Partition), OutgoingBatch> _last = [];
        private readonly HashSet<(long ProducerId, int Partition)> _forgotten = [];
        private long _lastProducerId;

        public List<int> Arrived { get; } = [];

        public MetadataImage Image { get; } = ImageWith(oldName);

        public RunningShippers Shippers { get; } = new(TimeProvider.System);

        public Task<long?> TryBeginAsync() => Task.FromResult<long?>(random.Next(3) == 0 ? null : ++_lastProducerId);

        public Task<ErrorCode> SendAsync(Uuid topicId, OutgoingBatch batch, SendAttempt attempt)
        {
            if (topicId == Old)
                return Task.FromResult(oldError);
            var result = random.Next(8) == 0 ? ErrorCode.NotLeaderOrFollower : Append(batch);
            return Task.FromResult(random.Next(8) == 0 ? ErrorCode.RequestTimedOut : result);
        }

        private ErrorCode Append(OutgoingBatch batch)
        {
            var producer = (batch.ProducerId, batch.Partition);
            if (NumbersOf(batch).Any(IsAwkward))
                return ErrorCode.InvalidRecord;
            if (batch.Records.Count > 2)
                return ErrorCode.MessageTooLarge;
            var last = _last.GetValueOrDefault(producer);
            if (last?.Sequence == batch.Sequence)
                return ErrorCode.None;
            Assert.Equal(last is null ? 0 : last.Sequence + last.Records.Count, batch.Sequence);
            if (random.Next(20) == 0)
                _forgotten.Add(producer);
            if (_forgotten.Contains(producer))
                return ErrorCode.OutOfOrderSequenceNumber;
            _last[producer] = batch;
            Arrived.AddRange(NumbersOf(batch));
            return ErrorCode.None;
        }

        private static MetadataImage ImageWith(string? oldName)
        {
            var image = new MetadataImageBuilder();
            image.Apply(new TopicRecord { Name = oldName == "target" ? "other" : "target", TopicId = New });
            if (oldName is not null)
                image.Apply(new TopicRecord { Name = oldName, TopicId = Old });
            return image.Build(nextOffset: 10);
        }
    }

    private sealed class ForgetsSequences : ShippingRules
    {
        public override bool RepeatsSequences => false;
    }

    private sealed class IgnoresErrors : ShippingRules
    {
        public override bool IsDelivered(ErrorCode result) => result is ErrorCode.None or ErrorCode.RequestTimedOut;
    }
}
