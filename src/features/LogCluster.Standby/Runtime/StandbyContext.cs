using LogCluster.Backup.Steps;
using LogCluster.Node.Coordination;
using LogCluster.Node.Modules;
using Microsoft.Extensions.Logging;

namespace LogCluster.Standby.Runtime;

/// <summary>The parts of a broker that a standby and its source use. Thread-safe.</summary>
internal sealed class StandbyContext(BackupContext backup, NodeServices services, StepSender steps, StandbyFailpoints failpoints)
{
    public BackupContext Backup => backup;

    public NodeServices Services => services;

    public StepSender Steps => steps;

    public StandbyFailpoints Failpoints => failpoints;

    public CoordinatorTopic PointsTopic { get; } = services.TopicOf(SystemTopic.SyncPoints, backup.Log.LogStandbyDelayed);

    /// <summary>Identifies this process as the owner of a standby epoch.</summary>
    public Uuid ProcessId { get; } = backup.NewId();

    public MetadataImage Image => backup.Image;

    public StandbyState State => backup.Image.Standby;

    public TimeProvider Time => backup.Time;

    public long MonotonicMs => backup.Time.MonotonicMs();

    public ILogger Log => backup.Log;

    /// <summary>The existing topics that the patterns of the current role select.</summary>
    public List<TopicImage> SelectedTopics => SelectedBy(State);

    public static T CopyOf<T>(T message)
        where T : class, IMessage<T> => VersionPrefix.Decode<T>(VersionPrefix.Encode(message), entriesMax: int.MaxValue)!;

    public List<TopicImage> SelectedBy(StandbyState state) => [.. Image.Topics.Values.Where(topic => state.Selects(topic.Name))];

    public bool IsOfQueue(string topic) => QueueResources.QueueIdOf(ConfigResource.Topic(topic), Image) is not null;

    public Task PauseAsync(long durationMs, CancellationToken stop) => Task.Delay(TimeSpan.FromMilliseconds(durationMs), Time, stop);

    /// <summary>Throws <see cref="IOException"/> if a step comes from a deposed coordinator.</summary>
    public void RequireEpoch(long epoch)
    {
        if (State.Epoch != epoch || State.Role == StandbyRole.None)
            throw new IOException("the standby state has just changed");
    }

    /// <summary>Returns a copy of a state for the next epoch, which this process owns.</summary>
    public StandbyState NextOf(StandbyState state, StandbyRole role)
    {
        var next = role == StandbyRole.None ? new() { Promotion = CopyOf(state).Promotion } : CopyOf(state);
        (next.Role, next.Epoch, next.Coordinator) = (role, state.Epoch + 1, ProcessId);
        return next;
    }

    /// <summary>Replaces the state, unless its epoch has changed.</summary>
    public Task ChangeAsync(StandbyState state, StandbyState next) => AlterAsync(state, new() { State = next });

    /// <summary>Sends a change to the controller, and waits until this broker has applied it.</summary>
    public async Task AlterAsync(StandbyState state, AlterStandbyRequest request)
    {
        (request.BrokerId, request.BrokerEpoch, request.Epoch) = (backup.Self.Value, Image.Brokers[backup.Self].Epoch, state.Epoch);
        var result = await backup.Controller.AlterStandbyAsync(request, Image);
        await backup.FetchImageAsync();
        BackupContext.Check(result.Code, result.Error?.Message);
        if (request.State is { Role: var role } && role != state.Role)
            Log.LogStandbyRoleChanged(role);
    }
}
