using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using LogCluster.Security.Tls;
using Microsoft.Extensions.Time.Testing;

namespace LogCluster.Server.Tests.Authentication;

/// <summary>Bad files try to replace stores that work. The expiry shows which certificate is in force.</summary>
public sealed class RenewalTests : IDisposable
{
    private static readonly RenewalCheck BetweenNodes = new("127.0.0.1", ServesNodes: true, LogsInToNodes: true);

    private readonly TestAuthority _ca = new();
    private readonly FakeTimeProvider _time = new(DateTimeOffset.UtcNow);
    private readonly List<string?> _reports = [];

    public void Dispose() => _ca.Dispose();

    private TlsContext Open(RenewalCheck check, int toDays = 10) =>
        new(GuardedListener.Settings(_ca.Store("node", _ca.Issue("CN=node", toDays: toDays)), _ca.Trust), _time)
        {
            Renewal = check,
            Reloaded = _reports.Add,
        };

    private bool Takes(TlsContext context, params X509Certificate2[] chain)
    {
        _ca.Store("node", chain);
        _time.Advance(TimeSpan.FromSeconds(1));
        return context.ExpiresAt?.UtcDateTime == chain.Min(link => link.NotAfter.ToUniversalTime());
    }

    [Theory]
    [InlineData("CN=node expired at")]
    [InlineData("CN=middle expired at")]
    [InlineData("is not for 127.0.0.1")]
    [InlineData("usage serverAuth")]
    [InlineData("usage clientAuth")]
    [InlineData("not trusted here")]
    public void A_certificate_that_peers_would_refuse_is_reported_once_and_not_used(string sentence)
    {
        var (context, middle) = (Open(BetweenNodes), _ca.Issue("CN=middle", toDays: -1, isAuthority: true));
        X509Certificate2[] bad = sentence switch
        {
            "CN=node expired at" => [_ca.Issue("CN=node", toDays: -1)],
            "CN=middle expired at" => [_ca.Issue("CN=node", issuer: middle), middle],
            "is not for 127.0.0.1" => [_ca.Issue("CN=node", address: "127.0.0.9")],
            "usage serverAuth" => [_ca.Issue("CN=node", usage: "1.3.6.1.5.5.7.3.2")],
            "usage clientAuth" => [_ca.Issue("CN=node", usage: "1.3.6.1.5.5.7.3.1")],
            _ => [_ca.Issue("CN=node", issuer: _ca.Issue("CN=unknown", isAuthority: true))],
        };
        Assert.False(Takes(context, bad));
        Assert.False(Takes(context, bad));
        Assert.Contains(sentence, Assert.Single(_reports), StringComparison.Ordinal);
        Assert.True(Takes(context, _ca.Issue("CN=node")));
    }

    [Theory]
    [InlineData(1024, "fewer than 2048 bits")]
    [InlineData(2048, "SHA-1")]
    public void A_certificate_that_is_too_weak_for_OpenSSL_is_not_used(int bits, string sentence)
    {
        using var key = RSA.Create(bits);
        var request = new CertificateRequest("CN=node", key, HashAlgorithmName.SHA256, RSASignaturePadding.Pkcs1);
        request.CertificateExtensions.Add(_ca.Issue("CN=node").Extensions[0]);
        var now = _time.GetUtcNow();
        using var weak = request.Create(_ca.Root.SubjectName, new ClaimsSha1(), now.AddDays(-1), now.AddDays(1), [1]);
        Assert.False(Takes(Open(new()), weak.CopyWithPrivateKey(key)));
        Assert.Contains(sentence, Assert.Single(_reports), StringComparison.Ordinal);
    }

    [Fact]
    public void Without_an_advertised_host_a_certificate_must_keep_one_of_its_names()
    {
        var context = Open(new());
        Assert.False(Takes(context, _ca.Issue("CN=node", address: "127.0.0.9")));
        Assert.True(Takes(context, _ca.Issue("CN=public", usage: "1.3.6.1.5.5.7.3.1", issuer: _ca.Issue("CN=other", isAuthority: true))));
    }

    [Fact]
    public void A_certificate_that_comes_early_is_used_when_it_becomes_valid()
    {
        var (context, early) = (Open(new()), _ca.Issue("CN=node", fromDays: 1));
        Assert.False(Takes(context, early));
        _time.Advance(TimeSpan.FromDays(2));
        Assert.True(Takes(context, early));
    }

    [Fact]
    public void An_expired_certificate_can_be_replaced() => Assert.True(Takes(Open(BetweenNodes, toDays: -1), _ca.Issue("CN=node")));

    [Fact]
    public void Another_authority_counts_between_nodes_only_together_with_its_certificate()
    {
        using var next = new TestAuthority();
        var context = Open(BetweenNodes);
        _ca.Write("ca.crt", next.Root.ExportCertificatePem());
        Assert.False(Takes(context, _ca.Issue("CN=node")));
        Assert.Contains("would reject each other", Assert.Single(_reports), StringComparison.Ordinal);
        Assert.True(Takes(context, next.Issue("CN=node")));
    }

    /// <summary>.NET refuses to sign with SHA-1, so this only names that algorithm.</summary>
    private sealed class ClaimsSha1 : X509SignatureGenerator
    {
        public override byte[] GetSignatureAlgorithmIdentifier(HashAlgorithmName hashAlgorithm) =>
            Convert.FromHexString("300D06092A864886F70D0101050500");

        public override byte[] SignData(byte[] data, HashAlgorithmName hashAlgorithm) => new byte[256];

        protected override PublicKey BuildPublicKey() => throw new NotSupportedException();
    }
}
