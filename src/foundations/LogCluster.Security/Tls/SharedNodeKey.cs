using System.Security.Cryptography.X509Certificates;

namespace LogCluster.Security.Tls;

/// <summary>
/// Recognises nodes by the private key that they all share. An authority that also serves others may issue a certificate with any subject
/// to them, but they cannot finish a handshake with this key. Thread-safe.
/// </summary>
/// <param name="ofNodes">Finds the context that has the certificate of the nodes.</param>
/// <param name="isBetweenNodes">Every peer must be a node; otherwise only one that has the subject of the nodes.</param>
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
