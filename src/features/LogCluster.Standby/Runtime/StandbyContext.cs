using LogCluster.Backup.Steps;
using LogCluster.Node.Coordination;
using LogCluster.Node.Modules;
using LogCluster.Rules;

namespace LogCluster.Standby.Runtime;

/// <summary>The runtime of a standby and of its source. Thread-safe.</summary>
internal sealed class StandbyContext : BackupContext
{
    public StandbyContext(ModuleHost host, BackupContext backup)
        : base(host, "the standby", backup)
    {
        Steps = new(this, purpose: "standby") { RequiresCoordinator = false };
        Failpoints = host.Node.InjectedOr(StandbyFailpoints.None);
        PointsTopic = Services.TopicOf(SystemTopic.SyncPoints, Log.LogStandbyDelayed);
        ProcessId = NewId();
        Throttle = new(() => State.BytesPerSecond, Time);
    }

    public StepSender Steps { get; }

    /// <summary>The standby's own failpoints. The backup code that it reuses sees those of the backup.</summary>
    public new StandbyFailpoints Failpoints { get; }

    public CoordinatorTopic PointsTopic { get; }

    /// <summary>Limits the records and sync points that this broker receives from the source.</summary>
    public Pacer Throttle { get; }

    /// <summary>Identifies this process as the owner of a standby epoch.</summary>
    public Uuid ProcessId { get; }

    public StandbyState State => Image.Standby;

    /// <summary>The existing topics that the patterns of the current role select.</summary>
    public List<TopicImage> SelectedTopics => SelectedBy(State);

    public static T CopyOf<T>(T message)
        where T : class, IMessage<T> => VersionPrefix.Decode<T>(VersionPrefix.Encode(message), entriesMax: int.MaxValue)!;

    /// <summary>Returns the part of a state that outlasts its role.</summary>
    public static StandbyState WithoutOptions(StandbyState state) => new() { Epoch = state.Epoch, Promotion = CopyOf(state).Promotion };

    public List<TopicImage> SelectedBy(StandbyState state) => [.. Image.Topics.Values.Where(topic => state.Selects(topic.Name))];

    public bool IsOfQueue(string topic) => Image.RoleOf(topic).IsOfQueue;

    /// <summary>
    /// Returns whether the nodes have created a topic, such as that of a queue, the schemas or RocketMQ retries. An operator cannot always
    /// delete it, so a failback saves and replaces it.
    /// </summary>
    public bool IsManaged(string topic) => Image.RoleOf(topic).Kind is not (TopicKind.Ordinary or TopicKind.Exchange);

    /// <summary>Throws <see cref="RetryLaterException"/> if a step comes from a deposed coordinator.</summary>
    public void RequireEpoch(long epoch)
    {
        if (State.Epoch != epoch || State is { Role: StandbyRole.None, AwaitsFence: false })
            throw new RetryLaterException("the standby state has just changed");
    }

    /// <summary>
    /// Returns a copy of a state for the next epoch, which this process owns. A change from or to the role <c>None</c> clears the options,
    /// and cancels a pending fence.
    /// </summary>
    public StandbyState NextOf(StandbyState state, StandbyRole role) =>
        Advance(role == StandbyRole.None || state.Role == StandbyRole.None ? WithoutOptions(state) : CopyOf(state), role);

    /// <summary>Returns the state that ends a promotion. It retains the options if a pending fence requires them.</summary>
    public StandbyState EndOf(StandbyState state) => Advance(state.AwaitsFence ? CopyOf(state) : WithoutOptions(state), StandbyRole.None);

    /// <summary>Replaces the state, unless its epoch has changed.</summary>
    public Task ChangeAsync(StandbyState state, StandbyState next) => AlterAsync(state, new() { State = next });

    /// <summary>Sends a change to the controller, and waits until this broker has applied it.</summary>
    public async Task AlterAsync(StandbyState state, AlterStandbyRequest request)
    {
        (request.BrokerId, request.BrokerEpoch, request.Epoch) = (Self.Value, Image.Brokers[Self].Epoch, state.Epoch);
        var result = await Services.Controller.AlterStandbyAsync(request, Image);
        await FetchImageAsync();
        Failures.Check(result.Code, result.Error?.Message);
        if (request.State is { Role: var role } && role != state.Role)
            Log.LogStandbyRoleChanged(role);
    }

    private StandbyState Advance(StandbyState copy, StandbyRole role)
    {
        (copy.Role, copy.Epoch, copy.Coordinator) = (role, copy.Epoch + 1, ProcessId);
        return copy;
    }
}
