using LogCluster.Admin.Connections;
using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Security;

namespace LogCluster.WebConsole.Sessions;

/// <summary>
/// Provides the console with cluster access on behalf of a logged-in user. The console has no permissions of its own. Thread-safe.
/// </summary>
public interface IConsoleAccess
{
    LoginKind Kind { get; }

    /// <summary>The OpenID Connect provider for SSO; null if none is configured.</summary>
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

    /// <summary>Reports a failed OpenID Connect login.</summary>
    void OnRefusedLogin(PeerAddress peer, string reason) { }

    /// <summary>
    /// Returns why a user may not access the console from the caller's address; null if access is allowed. Called at password login and for
    /// each request.
    /// </summary>
    string? RefusalOf(Caller caller) => null;

    /// <summary>Reports an unexpected failure of a call.</summary>
    void OnFailure(Exception failure);
}

/// <summary>The authentication method of the console.</summary>
public enum LoginKind
{
    None,
    Password,

    /// <summary>A token, taken from the fragment of the URL that <c>logctl console</c> prints.</summary>
    Token,

    /// <summary>The console asks for no secret; users log in at the OpenID Connect provider.</summary>
    OpenId,
}

/// <summary>Thrown to reject a console request with an HTTP status and a one-sentence message.</summary>
internal sealed class RefusedException(int status, string message) : Exception(message)
{
    public int Status => status;
}
