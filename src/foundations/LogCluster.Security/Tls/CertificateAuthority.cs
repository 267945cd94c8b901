using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using LogCluster.Core.Security;

namespace LogCluster.Security.Tls;

/// <summary>Generates a certificate authority and issues node certificates from it. The owner disposes it.</summary>
public sealed class CertificateAuthority : IDisposable
{
    /// <summary>
    /// The subject of a node's certificate. It is the same for all nodes, so that a further node needs no change of <c>super.users</c>.
    /// </summary>
    public const string NodeSubject = "CN=logcluster-node";

    /// <summary>
    /// The validity of a node certificate. Apple's systems reject a certificate of a server that is valid for more than 825 days.
    /// </summary>
    private const int NodeDays = 820;

    private const int AuthorityDays = 3_650;

    /// <summary>The start of the validity period, backdated because other machines' clocks may be behind.</summary>
    private readonly DateTimeOffset _validFrom = TimeProvider.System.GetUtcNow().AddDays(-1);
    private readonly X509Certificate2 _authority;

    public CertificateAuthority()
    {
        OpenSsl.Require();
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = Request(
            $"CN=LogCluster CA {RandomNumberGenerator.GetHexString(8)}",
            key,
            X509KeyUsageFlags.KeyCertSign | X509KeyUsageFlags.CrlSign
        );
        request.CertificateExtensions.Add(X509BasicConstraintsExtension.CreateForCertificateAuthority(pathLengthConstraint: 0));
        _authority = request.CreateSelfSigned(_validFrom, _validFrom.AddDays(AuthorityDays));
        KeyPem = key.ExportPkcs8PrivateKeyPem();
    }

    public string CertificatePem => _authority.ExportCertificatePem();

    public string KeyPem { get; }

    public DateTimeOffset NodesValidUntil => _validFrom.AddDays(NodeDays);

    /// <summary>Returns a new private key and its certificate for this name or address, as PEM.</summary>
    public string Issue(string host)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var names = new SubjectAlternativeNameBuilder();
        if (IPAddress.TryParse(host, out var address))
            names.AddIpAddress(address);
        else
            names.AddDnsName(host);
        if (host == "localhost")
            names.AddIpAddress(IPAddress.Loopback);
        var request = Request(NodeSubject, key, X509KeyUsageFlags.DigitalSignature);
        request.CertificateExtensions.Add(names.Build());
        request.CertificateExtensions.Add(X509BasicConstraintsExtension.CreateForEndEntity(critical: true));
        request.CertificateExtensions.Add(
            new X509EnhancedKeyUsageExtension([new Oid(PeerCheck.ServerUsage), new Oid(PeerCheck.ClientUsage)], critical: false)
        );
        request.CertificateExtensions.Add(
            X509AuthorityKeyIdentifierExtension.CreateFromCertificate(_authority, includeKeyIdentifier: true, includeIssuerAndSerial: false)
        );
        using var certificate = request.Create(_authority, _validFrom, NodesValidUntil, RandomNumberGenerator.GetBytes(16));
        return $"{key.ExportPkcs8PrivateKeyPem()}\n{certificate.ExportCertificatePem()}";
    }

    private static CertificateRequest Request(string subject, ECDsa key, X509KeyUsageFlags usage)
    {
        var request = new CertificateRequest(subject, key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509KeyUsageExtension(usage, critical: true));
        request.CertificateExtensions.Add(new X509SubjectKeyIdentifierExtension(request.PublicKey, critical: false));
        return request;
    }

    public void Dispose() => _authority.Dispose();
}
