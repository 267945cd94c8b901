using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups;

/// <summary>Collects what one command or timer decides: records to write, and replies to waiting members.</summary>
internal sealed class GroupDecisionBuilder(GroupShard shard, long dependsOn)
{
    /// <summary>
    /// The maximum bytes that one command may write. A few request bytes expand to a record with group and topic names, so one request
    /// could otherwise write gigabytes.
    /// </summary>
    private const int BytesMax = 8 << 20;

    /// <summary>The size at which a long-running task ends this decision and continues in the next.</summary>
    private static int BytesPerStepMax => Knob.Of(1 << 20);

    private readonly List<StateRecord> _records = [];
    private readonly List<DeferredReply> _resolved = [];

    public HostTimers Timers => shard.Timers;

    public GroupSettings Settings => shard.Settings;

    public IGroupContext Context => shard.Context;

    public GroupTable Table => shard.Table;

    /// <summary>The cluster's metadata, which stays the same for the whole command.</summary>
    public MetadataImage Image { get; } = shard.Context.Image;

    public GroupRules Rules => Settings.Rules;

    /// <summary>
    /// The client that sent the command. Null for timers, and for commands that are neither audited nor recorded in the offset history.
    /// </summary>
    public Requester? Requester { get; init; }

    private long _bytes;

    public int RecordCount => _records.Count;

    public bool IsFull => _bytes >= BytesPerStepMax;

    public long WallClockMs => Timers.WallClockMs;

    /// <summary>The time to store with committed offsets and group states, from which their retention counts.</summary>
    public long TimestampMs => Context.TimestampOf(WallClockMs);

    /// <summary>Adds a record to the decision. Throws <see cref="DecisionTooLargeException"/> when the command writes too much.</summary>
    public void Write(StateRecord record)
    {
        _bytes += record.SizeBytesMax;
        if (_bytes > BytesMax)
            throw new DecisionTooLargeException(_bytes, BytesMax);
        _records.Add(record);
    }

    /// <summary>Writes records and applies them at once, as one step of the command (<see cref="ICommandHost.ApplyStep"/>).</summary>
    public void Apply(params IEnumerable<StateRecord> records)
    {
        foreach (var record in records)
            Write(record);
        if (_records.Count > 0)
            shard.Host.ApplyStep(_records);
        _records.Clear();
    }

    public GroupConfig ConfigOf(string groupId) => Image.ConfigOfGroup(groupId, Context.Config);

    public void Resolve<TReply>(DeferredReply<TReply> waiting, TReply reply) => _resolved.Add(waiting.Resolve(reply));

    /// <summary>
    /// Schedules <paramref name="onDue"/> to run after a delay, in a separate turn. <paramref name="dependsOnLater"/> returns the offset
    /// that its replies must wait for.
    /// </summary>
    public HostTimer Schedule(long afterMs, Func<long> dependsOnLater, Action<GroupDecisionBuilder> onDue) =>
        shard.Schedule(afterMs, dependsOnLater, onDue);

    /// <inheritdoc cref="ICommandHost.Offload"/>
    public void Offload<T>(Func<T> compute, Action<T?, GroupDecisionBuilder> onComputed)
        where T : class => shard.Host.Offload(compute, result => shard.Decide(0, later => onComputed(result, later)));

    public Decision<TReply> Reply<TReply>(TReply reply) => new(_records, reply) { DependsOnOffset = dependsOn, Resolved = _resolved };

    /// <summary>Builds a decision whose reply is deferred until it is resolved, which this decision may already have done.</summary>
    public Decision<TReply> Defer<TReply>(DeferredReply<TReply> waiting) =>
        new(_records, default!)
        {
            DependsOnOffset = dependsOn,
            Resolved = _resolved,
            Deferred = waiting,
        };
}

/// <summary>The shard state and services that commands use. Valid until this node loses leadership of the shard.</summary>
internal sealed record GroupShard(GroupTable Table, ICommandHost Host, HostTimers Timers, GroupSettings Settings, IGroupContext Context)
{
    public HostTimer Schedule(long afterMs, Func<long> dependsOn, Action<GroupDecisionBuilder> onDue) =>
        Timers.Schedule(afterMs, () => Decide(dependsOn(), onDue));

    public Decision<NoReply> Decide(long dependsOn, Action<GroupDecisionBuilder> command)
    {
        var decision = new GroupDecisionBuilder(this, dependsOn);
        command(decision);
        return decision.Reply(default(NoReply));
    }
}

/// <summary>Runs a task over a shard's groups in batches of limited size, so that it does not block other commands.</summary>
internal static class GroupSweep
{
    private static int GroupsPerTurnMax => Knob.Of(200);

    /// <summary>The record count at which a decision stops processing further groups.</summary>
    private static int RecordsPerTurnMax => Knob.Of(5_000);

    /// <summary>The pause between two turns. Without it, the task would continue in the same decision.</summary>
    private const int PauseMs = 1;

    /// <summary>
    /// Calls <paramref name="work"/> for each id, in order, from the next decision on, and <paramref name="atEnd"/> after the last one.
    /// </summary>
    public static void Start(
        IEnumerable<string> groupIds,
        GroupDecisionBuilder decision,
        Action<string, GroupDecisionBuilder> work,
        Action<GroupDecisionBuilder>? atEnd = null
    )
    {
        var waiting = new Queue<string>(groupIds);
        decision.Schedule(PauseMs, () => 0, Continue);

        void Continue(GroupDecisionBuilder later)
        {
            for (
                var i = 0;
                i < GroupsPerTurnMax && later.RecordCount < RecordsPerTurnMax && !later.IsFull && waiting.TryDequeue(out var groupId);
                i++
            )
                work(groupId, later);
            if (waiting.Count > 0)
                later.Schedule(PauseMs, () => 0, Continue);
            else
                atEnd?.Invoke(later);
        }
    }
}
