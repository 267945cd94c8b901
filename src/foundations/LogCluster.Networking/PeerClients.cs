namespace LogCluster.Networking;

/// <summary>
/// A <see cref="PeerClient"/> for each key, created when first needed. Thread-safe: requests may still start while a node stops.
/// </summary>
public sealed class PeerClients<TKey>(IDialer dialer, string clientId, TimeProvider time) : IDisposable
    where TKey : notnull
{
    private readonly Lock _lock = new();

    // Sorted, so that the simulator closes them in the same order in each process.
    private readonly SortedDictionary<TKey, PeerClient> _clients = [];
    private bool _isDisposed;

    /// <inheritdoc cref="BrokerClient.TimesOutOnSilence"/>
    public bool TimesOutOnSilence { get; init; }

    /// <summary>Returns the client for a peer. After the disposal, the client fails each request with <see cref="IOException"/>.</summary>
    public PeerClient For(TKey key)
    {
        lock (_lock)
        {
            if (_clients.TryGetValue(key, out var known))
                return known;
            var client = _clients[key] = new PeerClient(dialer, clientId, time);
            client.TimesOutOnSilence = TimesOutOnSilence;
            if (_isDisposed)
                client.Dispose();
            return client;
        }
    }

    public void Dispose()
    {
        List<PeerClient> clients;
        lock (_lock)
            (_isDisposed, clients) = (true, [.. _clients.Values]);
        clients.ForEach(client => client.Dispose());
    }
}
