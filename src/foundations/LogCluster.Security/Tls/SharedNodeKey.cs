using System.Security.Cryptography.X509Certificates;

namespace LogCluster.Security.Tls;

/// <summary>
/// Identifies cluster nodes by their shared private key. A shared certificate authority may issue any subject to third parties, but they
/// cannot complete a handshake with this key. Thread-safe.
/// </summary>
/// <param name="ofNodes">Returns the TLS context that contains the node certificate.</param>
/// <param name="isBetweenNodes">Whether every peer must have the key. If false, only peers with the node subject must.</param>
public sealed class SharedNodeKey(Func<TlsContext> ofNodes, bool isBetweenNodes)
{
    /// <summary>Returns why a peer's certificate is rejected, as a clause; null if it is accepted.</summary>
    internal string? FaultOf(X509Certificate2 shown)
    {
        var own = ofNodes().Certificate;
        if (own is not null && own.PublicKey.ExportSubjectPublicKeyInfo().SequenceEqual(shown.PublicKey.ExportSubjectPublicKeyInfo()))
            return null;
        return isBetweenNodes || (own is not null && DistinguishedName.Of(own.SubjectName) == DistinguishedName.Of(shown.SubjectName))
            ? "lacks the shared node key (logcluster.ssl.nodes.share.key)"
            : null;
    }
}
