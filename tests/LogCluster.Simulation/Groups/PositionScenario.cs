using LogCluster.Broker.Parts;
using LogCluster.Coordinators.Groups;
using LogCluster.Core;
using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Groups;

/// <summary>
/// Checks that no default consumer skips a record that the log still contains. Two groups, one for each reset policy, run from time to
/// time, and commit only where they have read a record. In between, records arrive, partitions are added and trimmed, nodes crash, and
/// days pass.
/// </summary>
public sealed class PositionScenario
{
    private const string Topic = GroupPlan.Topic;
    private const int StepCount = 30;
    private const int AttemptsMax = 200;
    private const long Latest = -1;
    private const long Earliest = -2;

    private static readonly TimeSpan WaitMax = TimeSpan.FromSeconds(120);

    private static readonly SortedDictionary<string, Func<GroupSettings, GroupSettings>> InjectedBugs = new(StringComparer.Ordinal)
    {
        ["overtaken-commit-returned"] = settings => settings with { Rules = new ReturnsOvertaken() },
        ["no-position-without-a-commit"] = settings => settings with { Rules = new OffersNothing() },
        ["new-group-gets-offsets"] = settings => settings with { Rules = new OffersAlways() },
        ["records-from-before-the-first-join"] = settings => settings with { Rules = new OffersOldRecords() },
        ["offsets-expire-by-default"] = settings => settings with { OffsetsRetentionMs = GroupSettings.ProtectedMs },
    };

    private readonly SimulatedWorld _world;
    private readonly List<SimulatedBroker> _brokers = [];
    private readonly SimulatedNode _client;
    private readonly Reader[] _readers = [new("latest", Latest), new("earliest", Earliest)];

    /// <summary>The offsets of each partition, as acknowledged to this scenario's only writer.</summary>
    private readonly List<(long Start, long End)> _logs = [];
    private long _readCount;

    private PositionScenario(SimulatedWorld world, string? bug)
    {
        _world = world;
        string[] roles = [.. Enumerable.Repeat(ClusterNodes.BothRoles, world.Random.Next(3) == 0 ? 1 : 3)];
        (string, string)[] settings =
        [
            .. SimulatedBroker.ShortIntervals,
            ("offsets.topic.num.partitions", "2"),
            ("offsets.retention.check.interval.ms", "1000"),
            ("log.retention.ms", "-1"),
            ("logcluster.clock.trusted", "true"),
        ];
        for (var id = 1; id <= roles.Length; id++)
            _brokers.Add(
                new(world, ClusterNodes.NameOf(id), ClusterNodes.Config(id, roles[id - 1], ClusterNodes.Voters(roles), settings), null)
                {
                    Probe = bug is null ? new() : new NodeProbe { Groups = InjectedBugs[bug] },
                }
            );
        _client = world.AddNode("client");
    }

    public static IEnumerable<string> Bugs => InjectedBugs.Keys;

    private Random Random => _world.Random;

    public static SimulationResult Run(int seed, string? bug = null, bool keepTrace = false)
    {
        var world = new SimulatedWorld(seed) { KeepTrace = keepTrace, ChecksReloads = bug is null };
        var scenario = new PositionScenario(world, bug);
        var violation = SimulationResult.ViolationOf(seed, scenario.Run);
        var written = scenario._logs.Sum(log => log.End);
        return new(seed, violation, world.TraceHash, world.EventCount, written, scenario._readCount, world.TraceLines);
    }

    private void Run()
    {
        _world.RunUntil(Task.WhenAll(_brokers.Select(node => node.Launch())), WaitMax, "the start");
        Do(CreateTopicAsync, "the creation");
        for (var step = 0; step < StepCount; step++)
        {
            switch (Random.Next(14))
            {
                case < 5:
                    Do(() => WriteAsync(Random.Next(_logs.Count)), "a write");
                    break;
                case < 9:
                    Do(() => ConsumeAsync(_readers[Random.Next(_readers.Length)]), "a consumer");
                    break;
                case < 11:
                    Do(() => TrimAsync(Random.Next(_logs.Count)), "a trim");
                    break;
                case 11:
                    Do(AddPartitionAsync, "a new partition");
                    break;
                case 12:
                    Restart(_brokers[Random.Next(_brokers.Count)]);
                    break;
                default:
                    _world.Trace("eight days pass");
                    _brokers.ForEach(node => node.Machine.ClockSkew += TimeSpan.FromDays(8));
                    _world.RunFor(TimeSpan.FromSeconds(6));
                    // A group without commits expires after seven days.
                    Array.ForEach(_readers, reader => reader.HasEmptyPartition = false);
                    break;
            }
        }

        foreach (var reader in _readers)
            Do(() => ConsumeAsync(reader), "the last consumer");
    }

    private void Do(Func<Task> step, string what) => _world.RunUntil(_client.Run(step), WaitMax, what);

    private void Restart(SimulatedBroker node)
    {
        node.Crash(powerLoss: Random.Next(2) == 0);
        _world.RunUntil(node.Launch(), WaitMax, "a restart");
        _world.RunFor(TimeSpan.FromSeconds(15));
    }

    /// <summary>Joins the group, continues in each partition as a stock consumer does, and leaves.</summary>
    private async Task ConsumeAsync(Reader reader)
    {
        await CallAsync(new FindCoordinatorRequest { CoordinatorKeys = [reader.Group] }, 6, found => found.Coordinators[0].ErrorCode);
        var join = new JoinGroupRequest
        {
            GroupId = reader.Group,
            SessionTimeoutMs = 60_000,
            RebalanceTimeoutMs = 60_000,
            ProtocolType = GroupProtocol.Type,
            Protocols = [new() { Name = GroupProtocol.Assignor, Metadata = GroupProtocol.Subscription() }],
        };
        var (member, generation) = await CallAsync(join, 3, one => one.ErrorCode, one => (one.MemberId, one.GenerationId));
        var sync = new SyncGroupRequest
        {
            GroupId = reader.Group,
            MemberId = member,
            GenerationId = generation,
        };
        await CallAsync(sync, 3, synced => synced.ErrorCode);
        // A consumer may fetch its offsets more than once.
        await FetchOffsetsAsync(reader);
        var fetched = await FetchOffsetsAsync(reader);
        if (reader.FirstEnds is null && fetched.Exists(offset => offset >= 0))
            throw _world.Fail($"the new group {reader.Group} has the offsets {string.Join(' ', fetched)}");
        reader.HasEmptyPartition |= reader.FirstEnds is null && _logs.Exists(log => log.Start == log.End);
        if (reader.FirstEnds is null || !reader.HasPosition)
            reader.OwedOffsets = _logs.ConvertAll(log => log.End);
        reader.FirstEnds ??= reader.OwedOffsets;

        var commits = new List<(int Partition, long Offset)>();
        foreach (var (partition, (start, end)) in _logs.Index())
        {
            // Outside the log, the fetch would fail with OFFSET_OUT_OF_RANGE.
            var position =
                fetched[partition] >= start ? fetched[partition]
                : reader.Policy == Latest ? end
                : start;
            Check(reader, partition, position);
            // Some runs end before they have read everything.
            var next = Random.NextInt64(position, end + 1);
            _readCount += next - position;
            if (next > position)
                commits.Add((partition, reader.Commits[partition] = next));
        }

        if (commits.Count > 0)
            await CallAsync(GroupProtocol.Commit(reader.Group, member, null, generation, commits), 8, committed =>
                committed.Topics[0].Partitions[0].ErrorCode
            );
        await CallAsync(new LeaveGroupRequest { GroupId = reader.Group, MemberId = member }, 2, left => left.ErrorCode);
    }

    private void Check(Reader reader, int partition, long position)
    {
        var (start, firstEnd) = (_logs[partition].Start, reader.FirstEnds!.ElementAtOrDefault(partition));
        var place = $"group {reader.Group} continues at offset {position} of partition {partition}, which starts at {start}";
        if (reader.Commits.TryGetValue(partition, out var committed))
        {
            if (position != Math.Max(committed, start))
                throw _world.Fail($"{place}, but it has committed {committed}");
        }
        else if (reader.Policy == Latest && position < firstEnd)
        {
            throw _world.Fail($"{place}, but it first joined at {firstEnd}");
        }
        // While older records remain, only the consumer knows whether it wants them.
        else if (position > start && (reader.Policy == Earliest || start >= reader.OwedOffsets.ElementAtOrDefault(partition)))
        {
            throw _world.Fail($"{place}, and skips records that arrived after it first joined");
        }
    }

    private Task<List<long>> FetchOffsetsAsync(Reader reader) =>
        CallAsync(
            GroupProtocol.FetchOffsets(reader.Group, _logs.Count),
            GroupProtocol.FetchOffsetsVersion,
            fetched => fetched.Groups[0].ErrorCode,
            fetched => fetched.Groups[0].Topics[0].Partitions.ConvertAll(partition => partition.CommittedOffset)
        );

    private async Task CreateTopicAsync()
    {
        var topic = new CreateTopicsRequest.CreatableTopic
        {
            Name = Topic,
            NumPartitions = Random.Next(1, 4),
            ReplicationFactor = (short)Random.Next(1, _brokers.Count + 1),
        };
        await CallAsync(new CreateTopicsRequest { Topics = [topic] }, 7, created => created.Topics[0].ErrorCode);
        _logs.AddRange(Enumerable.Repeat((0L, 0L), topic.NumPartitions));
        await Task.Delay(TimeSpan.FromSeconds(2), _client.Time);
    }

    private async Task AddPartitionAsync()
    {
        var request = new CreatePartitionsRequest { TimeoutMs = 10_000 };
        request.Topics.Add(
            new()
            {
                Name = Topic,
                Count = _logs.Count + 1,
                Assignments = null,
            }
        );
        await CallAsync(request, 3, created => created.Results[0].ErrorCode);
        _logs.Add((0, 0));
        await Task.Delay(TimeSpan.FromSeconds(2), _client.Time);
    }

    private async Task WriteAsync(int partition)
    {
        using var batch = new RecordBatchBuilder();
        var count = Random.Next(1, 6);
        for (var i = 0; i < count; i++)
            batch.Append(SimulatedWorld.Epoch.ToUnixTimeMilliseconds(), "key"u8.ToArray(), "value"u8.ToArray(), []);
        var write = new ProduceRequest { Acks = -1, TimeoutMs = 10_000 };
        write.TopicData.Add(new() { Name = Topic, PartitionData = [new() { Index = partition, Records = batch.Build().ToArray() }] });
        var offset = await CallAsync(
            write,
            12,
            written => written.Responses[0].PartitionResponses[0].ErrorCode,
            written => written.Responses[0].PartitionResponses[0].BaseOffset
        );
        _logs[partition] = (_logs[partition].Start, offset + count);
    }

    private async Task TrimAsync(int partition)
    {
        var (start, end) = _logs[partition];
        start = Random.NextInt64(start, end + 1);
        var trim = new DeleteRecordsRequest { TimeoutMs = 10_000 };
        trim.Topics.Add(new() { Name = Topic, Partitions = [new() { PartitionIndex = partition, Offset = start }] });
        await CallAsync(trim, 2, trimmed => trimmed.Topics[0].Partitions[0].ErrorCode);
        _logs[partition] = (start, end);
    }

    private Task<ErrorCode> CallAsync<TRequest, TResponse>(
        IRequest<TRequest, TResponse> request,
        short version,
        Func<TResponse, ErrorCode> errorOf
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse> => CallAsync(request, version, errorOf, errorOf);

    /// <summary>Sends a request to one broker after the other, until the leader or coordinator accepts it.</summary>
    private async Task<T> CallAsync<TRequest, TResponse, T>(
        IRequest<TRequest, TResponse> request,
        short version,
        Func<TResponse, ErrorCode> errorOf,
        Func<TResponse, T> read
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>
    {
        for (var attempt = 0; ; attempt++)
        {
            using var client = new PeerClient(_client.SimulatedNetwork, "client", _client.Time);
            var address = new PeerAddress(_brokers[attempt % _brokers.Count].Machine.Address, ClusterNodes.BrokerPort);
            using var response = await client.SendAsync(address, request, version, WaitMax);
            if (errorOf(response.Body) == ErrorCode.None)
                return read(response.Body);
            if (attempt == AttemptsMax)
                throw _world.Fail($"{typeof(TRequest).Name} keeps failing with {errorOf(response.Body)}");
            await Task.Delay(TimeSpan.FromMilliseconds(100), _client.Time);
        }
    }

    /// <summary>What a group has done so far.</summary>
    private sealed record Reader(string Group, long Policy)
    {
        /// <summary>The end offsets when the group first joined; null before that.</summary>
        public List<long>? FirstEnds { get; set; }

        public Dictionary<int, long> Commits { get; } = [];

        /// <summary>The end offsets when the group became a reader of the topic. It must get all later records.</summary>
        public List<long> OwedOffsets { get; set; } = [];

        public bool HasEmptyPartition { get; set; }

        /// <summary>Whether the group counts as a reader of the topic. Without any commit or empty partition, it may start over.</summary>
        public bool HasPosition => Commits.Count > 0 || HasEmptyPartition;
    }

    private sealed class ReturnsOvertaken : GroupRules
    {
        public override bool IsOvertaken(long committed, long logStartOffset) => false;
    }

    private sealed class OffersNothing : GroupRules
    {
        public override bool MayOfferLogStart(bool isFirstOwner) => false;
    }

    private sealed class OffersAlways : GroupRules
    {
        public override bool MayOfferLogStart(bool isFirstOwner) => true;
    }

    private sealed class OffersOldRecords : GroupRules
    {
        public override bool HasOnlyNewRecords(long logStartOffset, long endAtFirstRead) => true;
    }
}
