using LogCluster.Coordinators.Shards;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Node.Links;
using LogCluster.Node.Logging;
using LogCluster.Protocol;
using LogCluster.QueueService.Runtime;
using LogCluster.Replication;
using Microsoft.Extensions.Logging;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// Coordinates topology changes on the node that leads <c>__amqp_topology</c>. Creating or deleting a topic-backed queue takes several
/// writes. The queue's record therefore stores the intent first, and each new leader completes unfinished operations. Thread-safe.
/// <code>
/// Creating --topic and group exist--> Ready --deleted or lost--> Deleting --topic and group are gone--> tombstone
///     +-------------------------one of them is refused--------------^
/// </code>
/// </summary>
internal sealed class TopologyLeader : CoordinatorContext, ICoordinator
{
    /// <summary>The timeout of a change. It is shorter than the call timeout, so that retries do not pile up.</summary>
    private static readonly TimeSpan DefaultTimeout = TimeSpan.FromSeconds(5);

    private readonly AmqpContext _node;
    private readonly QueueProvisioner _provisioner;
    private readonly CoordinatorShards<TopologyMachine> _shards;

    /// <summary>The running provisioning tasks by queue id. A task's result is non-null if creation was rejected.</summary>
    private readonly Dictionary<Uuid, Task<ChangeResult?>> _steps = [];

    private volatile TopologyLeases? _leases;

    public TopologyLeader(AmqpContext node, QueueProvisioner provisioner)
        : base(SystemTopic.AmqpTopology, node.Self, node.Host.Node.Replication, node.Runtime)
    {
        _node = node;
        _provisioner = provisioner;
        _shards = new(this, log => new(log, new TopologyMachine(node), node.Time) { FailureReport = reason => OnFailure(0, reason) });
    }

    public int PartitionCount
    {
        get => _shards.PartitionCount;
        set => _shards.PartitionCount = value;
    }

    private ILogger Log => _node.LogOf(LogArea.Groups);

    public void Lead(int partition, IReplicatedLog log)
    {
        if (partition != 0 || _node.Partitions.Find(TopicName, 0) is not { } led)
            return;
        _leases = new(led, _node);
        _shards.Lead(partition, log);
    }

    public void Resign(int partition)
    {
        _shards.Resign(partition);
        _leases = partition == 0 ? null : _leases;
    }

    public Task<int?> CountLoadedAsync(int partition) => _shards.CountLoadedAsync(partition, machine => machine.State.Count);

    public Task StopAsync() => _shards.StopAsync();

    public override void OnMoved(PartitionList partitions) => Log.LogAmqpTopologyMoved();

    public override void OnLoaded(PartitionList partitions, int count, Duration duration) => Log.LogAmqpTopologyLoaded(count, duration);

    /// <summary>Registers the handlers of topology fetches and changes. They return null unless this node leads the topology.</summary>
    public void RegisterHandlers(NodeLinks links)
    {
        links.Handle<TopologyFetch, TopologyBatches?>(
            async (fetch, from) => _leases is { } leases ? await leases.FetchAsync(from, fetch) : null
        );
        links.Handle<ExchangeRecord, ChangeResult?>(exchange => ServeChangeAsync(machine => machine.Declare(exchange), _ => null));
        links.Handle<PolicyRecord, ChangeResult?>(policy => ServeChangeAsync(machine => machine.Declare(policy), _ => null));
        links.Handle<BindingRecord, ChangeResult?>(binding => ServeChangeAsync(machine => machine.Declare(binding), _ => null));
        links.Handle<QueueRecord, ChangeResult?>(queue =>
            ServeChangeAsync(machine => machine.Declare(queue), state => state.FindQueue(queue.VirtualHost, queue.Name))
        );
        links.Handle<TopologyRemoval, ChangeResult?>(
            (removal, from) => ServeChangeAsync(machine => machine.Remove(removal, from), state => state.Find(removal.Id))
        );
        links.Handle<TopologyBarrier, ChangeResult?>(async barrier =>
            _leases is { } leases ? await ConfirmAsync(leases, barrier.Offset) : null
        );
    }

    private async Task<ChangeResult?> ServeChangeAsync(Func<TopologyMachine, ChangeResult?> command, Func<Topology, Destination?> subject)
    {
        if (_leases is not { } leases)
            return null;
        var result = await ChangeAsync(command, subject);
        return result is { Refusal: 0 } ? await ConfirmAsync(leases, leases.CommittedOffset) : result;
    }

    /// <summary>
    /// Waits until all lease holders have applied the topology records below an offset. Returns null after a loss of leadership.
    /// </summary>
    private async Task<ChangeResult?> ConfirmAsync(TopologyLeases leases, long offset)
    {
        await leases.WaitForHoldersAsync(offset);
        return leases == _leases ? new ChangeResult { Offset = offset } : null;
    }

    /// <summary>Deletes lost queues, and resumes incomplete creations and deletions. Returns true if nothing was left to do.</summary>
    public async Task<bool> TidyAsync()
    {
        if (_leases is null)
            return true;
        var due = await RunAsync(machine =>
            machine.State.Queues.Where(queue => queue.Phase != QueuePhase.Ready || queue.IsLost(Image)).ToList()
        );
        if (due is null)
            return false;
        await due.Select(queue =>
                ChangeAsync(
                    machine => queue.Phase == QueuePhase.Ready ? machine.Remove(new() { Id = queue.Id }, Self) : null,
                    state => state.Find(queue.Id)
                )
            )
            .InOrderAsync();
        return await ChangeAsync(_ => null, _ => null) is not null && due.Count == 0;
    }

    /// <summary>Runs a command and the provisioning and cleanup that it requires. Returns null on timeout or loss of leadership.</summary>
    /// <param name="subject">Finds the queue whose topic and group the change may concern.</param>
    private async Task<ChangeResult?> ChangeAsync(Func<TopologyMachine, ChangeResult?> command, Func<Topology, Destination?> subject)
    {
        var startedAt = _node.Time.GetTimestamp();
        var progress = await RunAsync(machine => Advance(machine, command(machine)));
        var refusal = progress?.Refusal;
        while (progress is { MustSweep: true } or { Unfinished: not null })
        {
            if (_node.Time.GetElapsedTime(startedAt) > DefaultTimeout)
                return null;
            if (progress.Unfinished is { } queue)
                refusal = await StepAsync(queue.Id) ?? refusal;
            progress = await RunAsync(machine => Advance(machine, null));
        }

        return progress is null ? null : refusal ?? new();

        Progress Advance(TopologyMachine machine, ChangeResult? result)
        {
            machine.Sweep();
            return new(result, machine.MustSweep, subject(machine.State) is AmqpQueue { Phase: not QueuePhase.Ready } found ? found : null);
        }
    }

    private Task<ChangeResult?> StepAsync(Uuid id)
    {
        lock (_steps)
        {
            if (!_steps.TryGetValue(id, out var step))
                _steps[id] = step = RunStepAsync(id);
            return step;
        }
    }

    private async Task<ChangeResult?> RunStepAsync(Uuid id)
    {
        const int RetryPauseMs = 20;
        // The task must be in the table before it ends.
        await Task.Yield();
        try
        {
            var queue = await RunAsync(machine => machine.State.Find(id) as AmqpQueue);
            var result = queue is { Phase: not QueuePhase.Ready } ? await TryProvisionAsync(queue) : null;
            if (result is null)
                await _node.PauseAsync(RetryPauseMs);
            return result is { Refusal: not 0 } ? result : null;
        }
        finally
        {
            lock (_steps)
                _steps.Remove(id);
        }
    }

    private async Task<ChangeResult?> TryProvisionAsync(AmqpQueue queue)
    {
        try
        {
            var isNew = queue.Phase == QueuePhase.Creating;
            var result =
                isNew ? await _provisioner.TryCreateAsync(queue)
                : await _provisioner.TryDeleteAsync(queue) ? new()
                : null;
            if (result is null)
                return null;
            return await RunAsync(machine =>
            {
                if (isNew)
                    machine.Move(queue, result.Refusal == 0 ? QueuePhase.Ready : QueuePhase.Deleting, _provisioner.TopicIdOf(queue));
                else
                    machine.Delete(queue.Id);

                // The bindings of a deleted queue share this flush.
                machine.Sweep();
                return result;
            });
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            return null;
        }
    }

    private Task<T?> RunAsync<T>(Func<TopologyMachine, T?> command)
        where T : class => _shards.RunAsync<T?>(0, (machine, _) => new([], command(machine)), _ => null, DefaultTimeout);

    private sealed record Progress(ChangeResult? Refusal, bool MustSweep, AmqpQueue? Unfinished);
}
