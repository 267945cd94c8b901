using LogCluster.Broker;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Rules;
using Microsoft.Extensions.Logging;

namespace LogCluster.Testing.Machines;

/// <summary>One run of a node, from its start until disposal kills it. Thread-safe.</summary>
internal sealed class NodeProcess : IAsyncDisposable
{
    private readonly OwnedHandles _handles = new();
    private readonly TaskCompletionSource<Exception?> _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TestOutput _output;
    private readonly BrokerNode _node;

    public NodeProcess(Machine machine, IReadOnlyList<Machine> machines, NodeConfig config, TestOutput output)
    {
        _output = output;
        Scheduler = new(Crash);
        _node = new(
            config,
            machine.Disk,
            new NodeNetwork(machine, machines, _handles),
            new NodeClock(machine.Clock, Scheduler, _handles),
            new Random(),
            output
        );
    }

    public NodeScheduler Scheduler { get; }

    /// <summary>
    /// Starts the node, and waits until it serves clients. Throws <see cref="InvalidOperationException"/> if it ends first.
    /// </summary>
    public async Task StartAsync(TimeSpan timeout, CancellationToken cancellation)
    {
        var started = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Scheduler.Post(_ => _ = RunAsync(started), null);
        try
        {
            await Task.WhenAny(started.Task, _ended.Task).WaitAsync(timeout, cancellation);
        }
        catch (TimeoutException e)
        {
            throw new TimeoutException($"Node {_node.Self} did not start in time. {string.Join(' ', _node.ReasonsNotReady)}", e);
        }

        if (started.Task.IsCompleted)
            return;
        var cause = await _ended.Task;
        throw new InvalidOperationException($"The node did not start. {cause?.Message ?? "It was killed."}", cause);
    }

    /// <summary>Calls the node's schema registry. Returns null if the node is not ready, or stops before responding.</summary>
    public async Task<RegistryReply?> CallRegistryAsync(Caller caller, RegistryCall call)
    {
        if (_node.ReasonsNotReady.Count > 0)
            return null;
        var begun = new TaskCompletionSource<Task<RegistryReply>>(TaskCreationOptions.RunContinuationsAsynchronously);
        Scheduler.Post(_ => begun.SetResult(_node.CallRegistryAsync(caller, call)), null);
        var reply = begun.Task.Unwrap();
        return await Task.WhenAny(reply, _ended.Task) == reply ? await reply : null;
    }

    private async Task RunAsync(TaskCompletionSource started)
    {
        try
        {
            await _node.StartAsync(Path.GetFullPath("/memory"));
            started.SetResult();
            await _node.Failed;
        }
        catch (Exception e)
        {
            Crash(e);
        }
    }

    private void Crash(Exception cause)
    {
        _output.Write(LogLevel.Critical, $"The node has stopped: {cause}");
        _ = EndAsync(cause);
    }

    private Task EndAsync(Exception? cause)
    {
        var silence = Scheduler.EndAsync();
        _handles.Dispose();
        _ended.TrySetResult(cause);
        return silence;
    }

    public ValueTask DisposeAsync() => new(EndAsync(cause: null));
}
