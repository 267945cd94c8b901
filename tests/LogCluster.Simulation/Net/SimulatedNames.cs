using System.Net.Sockets;

namespace LogCluster.Simulation.Net;

/// <summary>The name server of a world. A host that was never <see cref="Set"/> is a numeric address, and needs no lookup.</summary>
public sealed class SimulatedNames
{
    private readonly Dictionary<string, string[]> _addresses = new(StringComparer.Ordinal);

    /// <summary>How long a lookup takes. With the first of two name servers down, it is five seconds.</summary>
    public TimeSpan Delay { get; set; } = TimeSpan.FromMilliseconds(1);

    /// <summary>True while all lookups fail after the delay.</summary>
    public bool IsDown { get; set; }

    public int LookUpCount { get; private set; }

    /// <summary>Without addresses the name server responds that the name does not exist.</summary>
    public void Set(string name, params string[] addresses) => _addresses[name] = addresses;

    internal bool Has(string name) => _addresses.ContainsKey(name);

    internal async Task<IReadOnlyList<string>> LookUpAsync(string name, TimeProvider time)
    {
        LookUpCount++;
        await Task.Delay(Delay, time);
        if (IsDown)
            throw new SocketException((int)SocketError.TryAgain);
        return _addresses[name] is [_, ..] found ? found : throw new SocketException((int)SocketError.HostNotFound);
    }
}
