using System.Runtime.ExceptionServices;
using LogCluster.Core;
using LogCluster.Core.Waiting;

namespace LogCluster.Networking;

/// <summary>
/// Connects to the first of several addresses that accepts (Happy Eyeballs, RFC 8305). The next attempt starts when one fails, or after a
/// short delay, while the earlier ones continue. The first connection wins; the other attempts are cancelled, and closed if they succeed
/// all the same. Used once.
/// </summary>
internal sealed class AddressRace<T>(Func<string, CancellationToken, Task<T>> connect, TimeProvider time)
    where T : class, IDisposable
{
    /// <summary>The Connection Attempt Delay that the RFC recommends.</summary>
    private const int AttemptDelayMs = 250;

    /// <summary>The queue of connection attempt results. A null entry signals that the attempt delay has elapsed.</summary>
    private readonly Mailbox<Outcome?> _events = new();

    /// <summary>
    /// Returns the first successful connection and its address. If all attempts fail, throws one failure, preferring a refused connection
    /// as the most informative.
    /// </summary>
    /// <param name="addresses">At least one, the best first. Read before each attempt, so a late lookup can add more.</param>
    public async Task<(string Address, T Connection)> RunAsync(Func<IEnumerable<string>> addresses, CancellationToken cancellation)
    {
        var delay = TimeSpan.FromMilliseconds(AttemptDelayMs);
        using var timer = time.CreateTimer(_ => _events.TryPost(null), null, delay, delay);
        using var losers = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        var (tried, failures) = (new List<string>(), new List<Exception>());
        while (true)
        {
            if (addresses().FirstOrDefault(address => !tried.Contains(address)) is { } next)
            {
                tried.Add(next);
                _ = AttemptAsync(next, losers.Token);
            }

            Invariant.Check(tried.Count > 0);
            if (failures.Count == tried.Count)
            {
                cancellation.ThrowIfCancellationRequested();
                ExceptionDispatchInfo.Throw(failures.Find(ConnectFailures.IsRefusal) ?? failures[0]);
            }

            await _events.WaitAsync();
            _events.TryTake(out var outcome);
            if (outcome is { Connection: { } connection })
            {
                End(losers);
                return (outcome.Address, connection);
            }

            if (outcome is { Failure: { } failure })
                failures.Add(failure);
        }
    }

    private async Task AttemptAsync(string address, CancellationToken cancellation)
    {
        try
        {
            var connection = await connect(address, cancellation);
            if (!_events.TryPost(new(address, connection, Failure: null)))
                connection.Dispose();
        }
        catch (Exception e)
        {
            _events.TryPost(new(address, Connection: null, e));
        }
    }

    private void End(CancellationTokenSource losers)
    {
        _events.Close();
        while (_events.TryTake(out var late))
            late?.Connection?.Dispose();
        losers.Cancel();
    }

    private sealed record Outcome(string Address, T? Connection, Exception? Failure);
}
