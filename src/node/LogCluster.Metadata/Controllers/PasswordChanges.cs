using LogCluster.StateMachines;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Pairs the two requests with which Kafka's tools set one password for both SCRAM mechanisms. The requests have different salts, so only
/// their timing shows that they belong together. The active controller forgets them at a failover, which errs towards ending a credential.
/// </summary>
internal sealed class PasswordChanges(HostTimers timers)
{
    private const long PairingMs = 60_000;

    private readonly Dictionary<string, (sbyte Mechanism, long AtMs)> _unpaired = new(StringComparer.Ordinal);
    private readonly Queue<(string User, long AtMs)> _byAge = new();

    /// <summary>Records that a user's mechanism is set, and returns whether this completes a change that the other one began.</summary>
    public bool Completes(string user, sbyte mechanism)
    {
        RemoveExpired();
        if (_unpaired.Remove(user, out var first) && first.Mechanism != mechanism)
            return true;
        _unpaired[user] = (mechanism, timers.ElapsedMs);
        _byAge.Enqueue((user, timers.ElapsedMs));
        return false;
    }

    /// <summary>Makes the user's next request begin a new change.</summary>
    public void Forget(string user) => _unpaired.Remove(user);

    private void RemoveExpired()
    {
        while (_byAge.TryPeek(out var oldest) && timers.ElapsedMs - oldest.AtMs > PairingMs)
        {
            _byAge.Dequeue();
            if (_unpaired.TryGetValue(oldest.User, out var first) && first.AtMs == oldest.AtMs)
                Forget(oldest.User);
        }
    }
}
