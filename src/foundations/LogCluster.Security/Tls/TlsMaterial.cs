using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace LogCluster.Security.Tls;

/// <summary>The parsed key store and trust store, ready for handshakes. Immutable.</summary>
/// <param name="Own">The local certificate and its chain; null without a key store.</param>
/// <param name="Trusted">The trusted certificates; null to use the system trust store.</param>
internal sealed record TlsMaterial(SslStreamCertificateContext? Own, X509Certificate2Collection? Trusted)
{
    /// <summary>The local certificate, followed by its intermediate certificates.</summary>
    public X509Certificate2[] Chain => Own is null ? [] : [Own.TargetCertificate, .. Own.IntermediateCertificates];

    /// <summary>Parses the key store and the trust store. Throws <see cref="InvalidDataException"/> with one plain sentence.</summary>
    public static TlsMaterial Of(CertificateStores stores)
    {
        var own = stores.OpenOwn();
        try
        {
            return new(
                own is null ? null : SslStreamCertificateContext.Create(own.First(link => link.HasPrivateKey), own, offline: true),
                stores.OpenTrusted()
            );
        }
        catch (Exception e) when (e is NotSupportedException or CryptographicException)
        {
            throw new InvalidDataException("The key store must have a certificate with an RSA or ECDSA key.", e);
        }
    }
}
