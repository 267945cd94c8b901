using LogCluster.Admin.Connections;
using LogCluster.Networking;

namespace LogCluster.WebConsole.Sessions;

/// <summary>
/// Decides who may use a console, and how it reaches the cluster for them. The console has no rights of its own. Thread-safe.
/// </summary>
public interface IConsoleLogin
{
    LoginKind Kind { get; }

    /// <summary>Null for wrong credentials. Throws <see cref="AdminException"/> if the cluster cannot be reached.</summary>
    Task<ClusterAccess?> LogInAsync(string user, string password, PeerAddress browser, CancellationToken aborted);

    /// <summary>Asked for each call. Returns a sentence if the user may not use the console from there, and otherwise null.</summary>
    string? RefusalOf(string user, PeerAddress browser) => null;

    /// <summary>Reports an unexpected failure of a call.</summary>
    void OnFailure(Exception failure);
}

/// <summary>The secret that a console asks for.</summary>
public enum LoginKind
{
    None,
    Password,

    /// <summary>The part after the # in the address that <c>logctl console</c> prints.</summary>
    Token,
}

/// <summary>Ends a call with this HTTP status and one plain sentence.</summary>
internal sealed class RefusedException(int status, string message) : Exception(message)
{
    public int Status => status;
}
