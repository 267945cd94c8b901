namespace LogCluster.Networking.Tcp;

/// <summary>Runs a callback on an event loop after each signal of an eventfd, until it is disposed. Thread-safe.</summary>
internal sealed class EventWatch : IDisposable
{
    private readonly Readiness _signals = new();
    private readonly SocketPoller _poller;
    private readonly uint _key;

    public EventWatch(EventLoop loop, int descriptor, Action signalled)
    {
        _poller = loop.Poller;
        _key = _poller.Add(descriptor, _signals, new Readiness());
        _ = loop.RunAsync(async () =>
        {
            while (!_signals.IsSignalledForever)
            {
                await _signals.WaitAsync();
                signalled();
            }
        });
    }

    public void Dispose()
    {
        _poller.Remove(_key);
        _signals.SignalForever();
    }
}
