using System.Net;
using System.Net.Sockets;

namespace LogCluster.Security.Sasl;

/// <summary>
/// Throttles IP addresses that send wrong passwords, across all listeners of a node. Accounts are never throttled, because an attacker
/// could then lock users out. Thread-safe.
/// </summary>
/// <remarks>
/// A wrong password adds to the debt of a leaky bucket, and time pays that off. The outcome of an attempt waits for the debt beyond a
/// burst, so more connections bring no more guesses. Many users may share an address, so each attempt uses two buckets:
/// <list type="bullet">
/// <item>
/// The bucket of its address and user delays every outcome, because otherwise silence would reveal a wrong password. Guesses at other names
/// never delay a correct password.
/// </item>
/// <item>
/// The bucket of its address delays only failures, so that a failure does not reveal whether its name exists. Only the names that have
/// failed wait, until those are so many that all do.
/// </item>
/// </list>
/// </remarks>
public sealed class AuthenticationThrottle(TimeProvider time)
{
    /// <summary>The logged reason for an authentication attempt whose result is withheld.</summary>
    public const string Refusal = "Its address has sent too many wrong passwords.";

    /// <summary>The message for a throttled client, which is the same for correct and wrong passwords.</summary>
    public const string RetryAdvice = "Too many failed authentication attempts from this address. Retry later.";

    private const int NamesMax = 16;
    private const int BucketsMax = 50_000;

    private static readonly TimeSpan Cost = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan Burst = 10 * Cost;

    /// <summary>The maximum delay: half of the default authentication timeout.</summary>
    private static readonly TimeSpan DelayMax = TimeSpan.FromSeconds(5);

    private readonly long _startedAt = time.GetTimestamp();
    private readonly Dictionary<string, Debt> _debtsForUsers = new(StringComparer.Ordinal);
    private readonly Dictionary<string, Debt> _debtsForAllNames = new(StringComparer.Ordinal);
    private readonly Lock _lock = new();

    /// <summary>
    /// Records an authentication attempt, and delays its result if necessary. Returns false if the result must be withheld.
    /// </summary>
    /// <param name="user">The name that the client gave, whether it exists or not.</param>
    /// <param name="isKnown">Whether a user has that name.</param>
    public async Task<bool> TryWaitAsync(string host, string user, bool isWrong, bool isKnown = true)
    {
        var delay = Record(NetworkOf(host), user, isWrong, isKnown);
        if (delay > DelayMax)
            return false;
        if (delay > TimeSpan.Zero)
            await Task.Delay(delay, time);
        return true;
    }

    /// <summary>Records an attempt and returns its delay.</summary>
    private TimeSpan Record(string network, string user, bool isWrong, bool isKnown)
    {
        var name = StringComparer.Ordinal.GetHashCode(user);
        lock (_lock)
        {
            var ofUser = isKnown ? Charge(_debtsForUsers, $"{network} {name}", name, isWrong) : TimeSpan.Zero;
            var ofAddress = isWrong ? Charge(_debtsForAllNames, network, name, isWrong) : TimeSpan.Zero;
            return ofUser > ofAddress ? ofUser : ofAddress;
        }
    }

    private TimeSpan Charge(Dictionary<string, Debt> debts, string key, int name, bool isWrong)
    {
        var now = time.GetElapsedTime(_startedAt);
        if (!debts.TryGetValue(key, out var debt) || debt.PaidAt <= now)
        {
            if (!isWrong)
                return TimeSpan.Zero;
            // A guesser with so many addresses gains little by this, and a bucket for all the rest would slow everybody.
            if (debts.Count == BucketsMax)
                debts.Clear();
            debts[key] = debt = new Debt { PaidAt = now };
        }

        var isSuspect = debt.Names.Count == NamesMax || debt.Names.Contains(name);
        var delay = isSuspect ? debt.PaidAt + Cost - Burst - now : TimeSpan.Zero;
        if (isWrong && !isSuspect)
            debt.Names.Add(name);
        if (isWrong && delay <= DelayMax)
            debt.PaidAt += Cost;
        return delay;
    }

    /// <summary>
    /// Returns the network by which a host is throttled. With IPv6, a machine chooses the last 64 bits of its address freely.
    /// </summary>
    private static string NetworkOf(string host) =>
        IPAddress.TryParse(host, out var address) && address is { AddressFamily: AddressFamily.InterNetworkV6, IsIPv4MappedToIPv6: false }
            ? Convert.ToHexString(address.GetAddressBytes(), 0, 8)
            : host;

    private sealed class Debt
    {
        public TimeSpan PaidAt { get; set; }

        /// <summary>The user names, stored as hashes because a name may be long, or a password in the wrong field.</summary>
        public HashSet<int> Names { get; } = [];
    }
}
