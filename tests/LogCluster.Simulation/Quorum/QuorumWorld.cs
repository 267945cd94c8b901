using System.Globalization;
using LogCluster.Core;
using LogCluster.Replication.Quorum;
using LogCluster.Replication.Voters;

namespace LogCluster.Simulation.Quorum;

/// <summary>
/// Raft alone: replicas, their disks and the messages between them. It runs one event after the other in virtual milliseconds. Nothing is
/// asynchronous, so a seed with ten thousand events takes milliseconds.
/// </summary>
internal sealed class QuorumWorld
{
    private readonly PriorityQueue<(QuorumMachine? Machine, int Life, Action Action), (long AtMs, int TieBreak, long Order)> _events =
        new();
    private readonly SortedSet<(NodeId From, NodeId To)> _blocked = [];
    private readonly List<string> _trace = [];
    private readonly bool _keepTrace;
    private long _order;

    public QuorumWorld(int seed, QuorumBug bug, bool keepTrace)
    {
        (Random, Bug, _keepTrace) = (new Random(seed), bug, keepTrace);
        RecordsPerFetchMax = Random.Next(1, 9);
    }

    public Random Random { get; }

    public QuorumBug Bug { get; }

    public int RecordsPerFetchMax { get; }

    /// <summary>
    /// False once a disk was lost during a change of the voters. The log must still be correct, but the quorum may be stuck.
    /// </summary>
    public bool MustProgress { get; set; } = true;

    public RaftOptions Options { get; } = new();

    public QuorumChecker Checker { get; } = new();

    public List<QuorumMachine> Machines { get; } = [];

    public long NowMs { get; private set; }

    public long EventCount { get; private set; }

    public IReadOnlyList<string> TraceLines => _trace;

    /// <summary>The number of lost, repeated and late messages in 1,000.</summary>
    public (int Lost, int Doubled, int Late) NetworkFaults { get; set; }

    /// <summary>The number of crashes in 100,000 outputs.</summary>
    public int CrashesPer100000 { get; set; }

    /// <summary>Learns of elections and commits as they happen; null in most seeds, and after the repair.</summary>
    public ElectionStorm? Storm { get; set; }

    public void Trace(string line)
    {
        if (_keepTrace)
            _trace.Add(string.Create(CultureInfo.InvariantCulture, $"{NowMs, 8} {line}"));
    }

    /// <summary>Runs the action later. An action of a machine waits while the machine is paused, and is dropped when it restarts.</summary>
    public void In(long delayMs, QuorumMachine? machine, Action action) =>
        _events.Enqueue((machine, machine?.Life ?? 0, action), (NowMs + delayMs, Random.Next(), _order++));

    public bool Step()
    {
        if (!_events.TryDequeue(out var next, out var key))
            return false;
        if (next.Machine is { } paused && paused.PausedUntilMs > key.AtMs)
        {
            _events.Enqueue(next, (paused.PausedUntilMs, -1, _order++));
            return true;
        }

        NowMs = Math.Max(NowMs, key.AtMs);
        EventCount++;
        if (next.Machine is null || next.Machine.Life == next.Life)
            next.Action();
        return true;
    }

    public void RunUntil(long timeMs)
    {
        while (_events.TryPeek(out _, out var key) && key.AtMs <= timeMs)
            Step();
        NowMs = Math.Max(NowMs, timeMs);
    }

    public bool CrashesNow() => CrashesPer100000 > 0 && Random.Next(100_000) < CrashesPer100000;

    public void RestartLater(QuorumMachine machine) => In(Random.Next(1_000), null, () =>
        {
            if (machine.Node is null)
                machine.Start();
        });

    public void Block(NodeId from, NodeId to) => _blocked.Add((from, to));

    public void UnblockAll() => _blocked.Clear();

    public QuorumMachine Machine(NodeId id) => Machines.First(machine => machine.Id == id);

    public void Send(QuorumMachine from, RaftMessage message)
    {
        var to = message.To.Id == NodeId.None ? Machines[Random.Next(Machines.Count)] : Machine(message.To.Id);
        if (to == from)
            return;
        if (_blocked.Contains((from.Id, to.Id)) || Random.Next(1_000) < NetworkFaults.Lost)
            return;
        Deliver(from, to, message);
        if (Random.Next(1_000) < NetworkFaults.Doubled)
            Deliver(from, to, message);
    }

    private void Deliver(QuorumMachine from, QuorumMachine to, RaftMessage message)
    {
        var delayMs = Random.Next(1_000) < NetworkFaults.Late ? Random.Next(3_000) : Random.Next(1, 4);
        if (to.Node is null)
        {
            In(delayMs, from, () => from.OnUnreachable(to.Id));
            return;
        }

        In(delayMs, to, () =>
        {
            if (message is not RaftFetchRequest fetch || !to.Hold(fetch))
                to.Receive(message);
        });
    }

    /// <summary>Copies the snapshot of the leader, if it still has one by then.</summary>
    public void FetchSnapshot(QuorumMachine to, NodeId leader) => In(Random.Next(2, 50), to, () =>
        {
            var source = Machine(leader);
            var reachable = source.Node is not null && !_blocked.Contains((to.Id, leader)) && !_blocked.Contains((leader, to.Id));
            to.EndSnapshot(reachable ? source.Disk : null);
        });

    /// <summary>
    /// True if the voters are in the configuration of each node, without directory ids (kraft.version 0). Then they never change, and no
    /// disk may be lost, until an upgrade writes them to the log.
    /// </summary>
    public bool HasStaticVoters { get; set; }

    public static Voter VoterOf(ReplicaKey key) => new(key, [new VoterEndpoint("CONTROLLER", $"node{key.Id}", 9093)]);
}
