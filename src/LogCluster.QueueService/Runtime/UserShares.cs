using LogCluster.Core.Security;

namespace LogCluster.QueueService.Runtime;

/// <summary>
/// The bytes that each user has of one budget. A user may have four times as much as it leaves free, so no tenant takes all. Thread-safe.
/// </summary>
internal sealed class UserShares
{
    private const int TimesFree = 4;

    private readonly Dictionary<Principal, long> _bytes = [];

    /// <summary>The user in the field Owner of a record. Null without an authorizer, and then there are no shares.</summary>
    public static Principal? UserOf(string owner) => owner.Length == 0 ? null : Caller.TryParse(owner)?.Principal;

    public bool HasRoom(Principal? user, long freeBytes)
    {
        if (user is not { } known)
            return freeBytes >= 0;
        lock (_bytes)
            return _bytes.GetValueOrDefault(known) <= TimesFree * freeBytes;
    }

    public void Add(Principal? user, long change)
    {
        if (user is not { } known)
            return;
        lock (_bytes)
        {
            _bytes.Remove(known, out var bytes);
            if (bytes + change != 0)
                _bytes.Add(known, bytes + change);
        }
    }
}
