using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace LogCluster.Security.Tls;

/// <summary>The opened stores, ready for handshakes. Immutable.</summary>
/// <param name="Own">Null without a key store.</param>
/// <param name="Trusted">Null for the authorities of the system.</param>
internal sealed record TlsMaterial(SslStreamCertificateContext? Own, X509Certificate2Collection? Trusted)
{
    /// <summary>The own certificate, followed by its intermediate ones.</summary>
    public X509Certificate2[] Chain => Own is null ? [] : [Own.TargetCertificate, .. Own.IntermediateCertificates];

    /// <summary>Opens the stores. Throws <see cref="InvalidDataException"/> with one plain sentence.</summary>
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
