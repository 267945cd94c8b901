using LogCluster.Testing.Machines;

namespace LogCluster.Testing;

/// <summary>A combined broker and controller in a <see cref="TestCluster"/>, with methods to inject faults. Thread-safe.</summary>
public sealed class TestNode
{
    private readonly Lock _sync = new();
    private readonly Func<NodeProcess> _createProcess;
    private readonly TimeSpan _timeout;
    private volatile NodeProcess? _process;
    private bool _isRemoved;

    /// <summary>Completes when no earlier process can write to the disk.</summary>
    private Task _earlierProcessesEnded = Task.CompletedTask;

    internal TestNode(Machine machine, Func<NodeProcess> createProcess, TimeSpan timeout) =>
        (Machine, _createProcess, _timeout) = (machine, createProcess, timeout);

    /// <summary>The broker id that clients see. Ids start at 1.</summary>
    public int Id => Machine.Id;

    /// <summary>The address for clients, such as <c>127.0.0.1:40123</c>. A restart keeps it.</summary>
    public string Address => Machine.ForClients.Address.ToString();

    internal Machine Machine { get; }

    internal NodeProcess? Process => _process;

    /// <summary>Whether the node is running, and neither paused nor cut off.</summary>
    internal bool IsAvailable => _process is { Scheduler.IsPaused: false } && !Machine.IsCutOff;

    /// <summary>Kills the node like <c>kill -9</c>: its connections close without a controlled shutdown. Its data is retained.</summary>
    /// <returns>A task that completes when no code of the node runs. The other nodes take over a moment later.</returns>
    public Task KillAsync() => _process?.DisposeAsync().AsTask() ?? Task.CompletedTask;

    /// <summary>
    /// Starts the node again with its data, after killing it if it runs. If most nodes are down, restart them at the same time.
    /// </summary>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <returns>A task that completes when the node serves clients.</returns>
    /// <exception cref="TimeoutException">
    /// <see cref="TestClusterOptions.Timeout"/> has passed. The message says what was missing.
    /// </exception>
    /// <exception cref="InvalidOperationException">The node failed, or was killed during the start.</exception>
    /// <exception cref="ObjectDisposedException">The cluster was disposed.</exception>
    public Task RestartAsync(CancellationToken cancellationToken = default) =>
        Task.Run(
            async () =>
            {
                HostCulture.Leave();
                NodeProcess next;
                Task killed;
                lock (_sync)
                {
                    ObjectDisposedException.ThrowIf(_isRemoved, typeof(TestCluster));
                    killed = _earlierProcessesEnded = Task.WhenAll(_earlierProcessesEnded, KillAsync());
                    next = _process = _createProcess();
                }

                await killed;
                await next.StartAsync(_timeout, cancellationToken);
            },
            cancellationToken
        );

    /// <summary>Freezes the node like SIGSTOP: its connections stay open, and it responds to nothing until <see cref="Resume"/>.</summary>
    /// <returns>A task that completes when no code of the node runs. The other nodes take over after a few seconds.</returns>
    public Task PauseAsync() => _process?.Scheduler.PauseAsync() ?? Task.CompletedTask;

    /// <summary>Resumes a paused node. Does nothing if the node is not paused.</summary>
    public void Resume() => _process?.Scheduler.Resume();

    /// <summary>
    /// Separates the node from all other nodes until <see cref="Reconnect"/>, also across a restart. Clients still reach it.
    /// </summary>
    public void CutOff() => Machine.CutOff();

    /// <summary>Reconnects the node to the other nodes after <see cref="CutOff"/>. The node then catches up by itself.</summary>
    public void Reconnect() => Machine.Reconnect();

    internal async Task RemoveAsync()
    {
        lock (_sync)
            _isRemoved = true;
        await Task.WhenAll(_earlierProcessesEnded, KillAsync());
        _process = null;
        Machine.Dispose();
    }
}
