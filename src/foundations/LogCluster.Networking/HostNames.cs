using System.Net.Sockets;

namespace LogCluster.Networking;

/// <summary>
/// Connects to hosts by name, tolerating slow or unavailable DNS servers. A lookup continues after its caller gives up, so a retry can use
/// the result. New connections resolve the name again in case the host moved, and use cached addresses if the lookup is slow or fails.
/// Thread-safe.
/// </summary>
/// <param name="lookUp">Returns the numeric addresses of a name, at least one. Throws <see cref="SocketException"/>.</param>
public sealed class HostNames(Func<string, Task<IReadOnlyList<string>>> lookUp, TimeProvider time)
{
    /// <summary>
    /// The maximum number of cached names. It far exceeds any cluster size, so only peers that keep changing names reach it.
    /// </summary>
    private const int NamesMax = 4_096;

    /// <summary>
    /// How long to wait for DNS before using cached addresses. A healthy name server responds within this time. It is well below the grace
    /// periods of docs/internals/replication.md#failure-detection.
    /// </summary>
    private static readonly TimeSpan DefaultTimeout = TimeSpan.FromMilliseconds(50);

    /// <summary>How long a DNS result is reused without a new lookup, so that retries do not flood the name server.</summary>
    private static readonly TimeSpan FreshTime = TimeSpan.FromMilliseconds(500);

    private readonly Lock _lock = new();
    private readonly Dictionary<string, Entry> _entries = new(StringComparer.OrdinalIgnoreCase);

    /// <inheritdoc cref="INetwork.AddressesOfAsync"/>
    public async Task<IReadOnlyList<string>> AddressesOfAsync(string name, CancellationToken cancellation) =>
        (await FindAsync(name, cancellation)).Addresses;

    /// <summary>
    /// Connects to any address of a name. If a slow lookup later shows that the name no longer has that address, the connection is closed:
    /// it may lead to another machine. Throws <see cref="SocketException"/> or <see cref="OperationCanceledException"/>.
    /// </summary>
    /// <param name="connect">Connects to one numeric address, and throws the same.</param>
    public async Task<T> ConnectAsync<T>(string name, Func<string, CancellationToken, Task<T>> connect, CancellationToken cancellation)
        where T : class, IDisposable
    {
        var entry = await FindAsync(name, cancellation);
        var known = entry.Addresses;
        if (known.Count == 0)
            throw entry.LookUp.IsCompleted
                ? new SocketException((int)entry.Error)
                : new SocketException((int)entry.Error, "The DNS server has not responded yet");
        var (address, connection) = await new AddressRace<T>(connect, time).RunAsync(
            () => entry.Addresses.Union(known, StringComparer.Ordinal).OrderBy(address => address != entry.LastReached),
            cancellation
        );
        entry.LastReached = address;
        _ = CloseIfMovedAsync(entry, address, connection);
        return connection;
    }

    private static async Task CloseIfMovedAsync(Entry entry, string address, IDisposable connection)
    {
        await entry.LookUp;
        if (!entry.Addresses.Contains(address, StringComparer.Ordinal))
            connection.Dispose();
    }

    /// <summary>
    /// Returns a name's cache entry, refreshing it if it is stale. Waits only briefly for the lookup if cached addresses exist.
    /// </summary>
    private async Task<Entry> FindAsync(string name, CancellationToken cancellation)
    {
        Entry? entry;
        lock (_lock)
        {
            if (_entries.Count > NamesMax)
                _entries.Clear();
            if (!_entries.TryGetValue(name, out entry))
                entry = _entries[name] = new Entry();
            if (entry.LookUp.IsCompleted && (entry.LookedUpAt is not { } at || time.GetElapsedTime(at) >= FreshTime))
                entry.LookUp = LookUpAsync(name, entry);
        }

        using var deadline = new CancellationTokenSource(entry.Addresses.Count > 0 ? DefaultTimeout : Timeout.InfiniteTimeSpan, time);
        using var end = cancellation.Register(deadline.Cancel);
        try
        {
            await entry.LookUp.WaitAsync(deadline.Token);
        }
        catch (OperationCanceledException)
        {
            // The lookup continues for the next caller.
        }

        return entry;
    }

    private async Task LookUpAsync(string name, Entry entry)
    {
        try
        {
            entry.Error = SocketError.TryAgain;
            entry.Addresses = await lookUp(name);
        }
        catch (SocketException e)
        {
            entry.Error = e.SocketErrorCode;
            // Only a name server that responds can withdraw an address.
            if (e.SocketErrorCode is SocketError.HostNotFound or SocketError.NoData)
                entry.Addresses = [];
        }

        entry.LookedUpAt = time.GetTimestamp();
    }

    /// <summary>The addresses of one name. At most one lookup of it runs at a time.</summary>
    private sealed class Entry
    {
        public Task LookUp { get; set; } = Task.CompletedTask;

        public long? LookedUpAt { get; set; }

        public IReadOnlyList<string> Addresses { get; set; } = [];

        /// <summary>The DNS lookup error, if the name has no addresses.</summary>
        public SocketError Error { get; set; }

        public string? LastReached { get; set; }
    }
}
