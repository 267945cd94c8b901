using LogCluster.Admin.Connections;
using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Security;

namespace LogCluster.WebConsole.Sessions;

/// <summary>
/// Says how a console reaches the cluster for a user that has logged in. The console has no permissions of its own. Thread-safe.
/// </summary>
public interface IConsoleAccess
{
    LoginKind Kind { get; }

    /// <summary>The provider through which users may log in; null for none.</summary>
    OpenIdClient? OpenId => null;

    /// <summary>
    /// Returns the cluster access for a user who has logged in. Throws <see cref="AdminException"/> if the cluster cannot be reached.
    /// </summary>
    Task<ClusterAccess> OpenAsync(Caller caller, string password);

    /// <summary>
    /// Returns the user name and cluster access after an OpenID Connect login. Throws <see cref="LoginException"/> if the cluster refuses
    /// the token.
    /// </summary>
    Task<(string User, ClusterAccess Access)> OpenAsync(OpenIdGrant grant, string host) => throw new NotSupportedException();

    /// <summary>Reports that a login at the provider has failed.</summary>
    void OnRefusedLogin(PeerAddress peer, string reason) { }

    /// <summary>Returns why the user may not use the console from there, or null. Called for a password login and each call.</summary>
    string? RefusalOf(Caller caller) => null;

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

    /// <summary>The console asks for no secret; users log in at the OpenID Connect provider.</summary>
    OpenId,
}

/// <summary>Ends a call with this HTTP status and one plain sentence.</summary>
internal sealed class RefusedException(int status, string message) : Exception(message)
{
    public int Status => status;
}
