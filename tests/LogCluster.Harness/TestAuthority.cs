using System.Buffers.Text;
using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;

namespace LogCluster.Harness;

/// <summary>Issues certificates and tokens, and keeps their files in a directory of its own.</summary>
public sealed class TestAuthority : IDisposable
{
    public const string Claims = """{"iss":"us","aud":"logs","sub":"alice","mail":"a@b","scope":"all","iat":1700000000,"exp":4000000000}""";

    private readonly string _directory = Directory.CreateTempSubdirectory("logcluster-tls-").FullName;
    private readonly Lazy<RSA> _signer = new(() => RSA.Create(2048));

    public TestAuthority()
    {
        Root = Issue("CN=root", isAuthority: true);
        Write("ca.crt", Root.ExportCertificatePem());
    }

    public X509Certificate2 Root { get; }

    public string Trust => $"ssl.truststore.location={PathOf("ca.crt")}";

    public string KeySet => $$"""{"keys":[{"kty":"RSA","kid":"k","e":"AQAB","n":"{{Modulus}}"}]}""";

    public string[] OAuth =>
        [
            $"sasl.oauthbearer.jwks.endpoint.url=file:{Write("keys.json", KeySet)}",
            "sasl.oauthbearer.expected.issuer=us",
            "sasl.oauthbearer.expected.audience=other,logs",
        ];

    private string Modulus => Base64Url.EncodeToString(_signer.Value.ExportParameters(false).Modulus);

    public string PathOf(string name) => Path.Combine(_directory, name);

    public string Write(string name, params string[] lines)
    {
        Directory.CreateDirectory(Path.GetDirectoryName(PathOf(name))!);
        File.WriteAllText(PathOf(name), string.Join('\n', lines));
        return PathOf(name);
    }

    public X509Certificate2 Issue(
        string subject,
        int fromDays = -80,
        int toDays = 90,
        string address = "127.0.0.1",
        string? usage = null,
        bool isAuthority = false,
        X509Certificate2? issuer = null,
        X509Certificate2? keyOf = null
    )
    {
        using var key = keyOf?.GetECDsaPrivateKey() ?? ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest(subject, key, HashAlgorithmName.SHA256);
        var names = new SubjectAlternativeNameBuilder();
        names.AddIpAddress(IPAddress.Parse(address));
        request.CertificateExtensions.Add(isAuthority ? X509BasicConstraintsExtension.CreateForCertificateAuthority() : names.Build());
        if (usage is not null)
            request.CertificateExtensions.Add(new X509EnhancedKeyUsageExtension([new Oid(usage)], critical: false));
        issuer ??= Root;
        var (signer, now) = (X509SignatureGenerator.CreateForECDsa(issuer?.GetECDsaPrivateKey() ?? key), DateTimeOffset.UtcNow);
        return request
            .Create(
                issuer?.SubjectName ?? request.SubjectName,
                signer,
                now.AddDays(fromDays),
                now.AddDays(toDays),
                RandomNumberGenerator.GetBytes(8)
            )
            .CopyWithPrivateKey(key);
    }

    /// <summary>Writes NAME/tls.crt and NAME/tls.key, and returns the setting for them.</summary>
    public string Store(string name, params X509Certificate2[] chain)
    {
        Write(
            $"{name}/tls.key",
            chain[0].GetECDsaPrivateKey()?.ExportECPrivateKeyPem() ?? chain[0].GetRSAPrivateKey()!.ExportRSAPrivateKeyPem()
        );
        return $"ssl.keystore.location={Write($"{name}/tls.crt", [.. chain.Select(link => link.ExportCertificatePem())])}";
    }

    public string Token(string claims = Claims, string algorithm = "RS256", string keyId = "k")
    {
        var content = string.Join(
            '.',
            new[] { $$"""{"alg":"{{algorithm}}","kid":"{{keyId}}"}""", claims }.Select(part =>
                Base64Url.EncodeToString(Encoding.UTF8.GetBytes(part))
            )
        );
        var signature = algorithm switch
        {
            "none" => [],
            "HS256" => HMACSHA256.HashData(_signer.Value.ExportSubjectPublicKeyInfo(), Encoding.UTF8.GetBytes(content)),
            _ => _signer.Value.SignData(Encoding.UTF8.GetBytes(content), HashAlgorithmName.SHA256, RSASignaturePadding.Pkcs1),
        };
        return $"{content}.{Base64Url.EncodeToString(signature)}";
    }

    public void Dispose() => Directory.Delete(_directory, recursive: true);
}
