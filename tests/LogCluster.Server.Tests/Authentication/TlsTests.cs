using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using LogCluster.Security.Tls;

namespace LogCluster.Server.Tests.Authentication;

public sealed class TlsTests : IDisposable
{
    private const string Ssl = "security.protocol=SSL";
    private const string Anonymous = "User:ANONYMOUS";

    private readonly TestAuthority _ca = new();

    public void Dispose() => _ca.Dispose();

    private GuardedListener Listen(params string[] more) => new([_ca.Store("node", _ca.Issue("CN=node")), _ca.Trust, .. more]);

    [Theory]
    [InlineData("expired at")]
    [InlineData("is not valid before")]
    [InlineData("lacks the extended key usage")]
    [InlineData("which is not trusted here")]
    public async Task A_wrong_certificate_of_either_side_gets_its_sentence(string sentence)
    {
        var wrong = _ca.Store(
            "wrong",
            sentence[0] switch
            {
                'e' => _ca.Issue("CN=x", toDays: -1),
                'i' => _ca.Issue("CN=x", fromDays: 1),
                'l' => _ca.Issue("CN=x", usage: "1.3.6.1.5.5.7.3.3"),
                _ => _ca.Issue("CN=x", issuer: _ca.Issue("CN=unknown", isAuthority: true)),
            }
        );
        await using var server = Listen(wrong);
        Assert.Contains(sentence, await server.TryAsync(Ssl, _ca.Trust), StringComparison.Ordinal);
        await using var strict = Listen("ssl.client.auth=requested");
        Assert.Contains("may require a client certificate", await strict.TryAsync(Ssl, _ca.Trust, wrong), StringComparison.Ordinal);
        Assert.Contains(sentence, await strict.NextRefusalAsync(), StringComparison.Ordinal);
        Assert.Equal(Anonymous, await strict.TryAsync(Ssl, _ca.Trust));
    }

    [Fact]
    public async Task A_busy_node_that_asks_for_no_certificate_is_not_said_to_want_one()
    {
        await using var busy = Listen();
        busy.IsBusy = true;
        Assert.DoesNotMatch($"certificate|{Anonymous}", await busy.TryAsync(Ssl, _ca.Trust));
        await using var strict = Listen("ssl.client.auth=required");
        Assert.Contains("may require a client certificate", await strict.TryAsync(Ssl, _ca.Trust), StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_host_name_is_checked_unless_that_is_turned_off()
    {
        await using var server = Listen(_ca.Store("other", _ca.Issue("CN=x", address: "127.0.0.9")));
        Assert.Contains("is not for 127.0.0.1, but for 127.0.0.9", await server.TryAsync(Ssl, _ca.Trust), StringComparison.Ordinal);
        Assert.Equal(Anonymous, await server.TryAsync(Ssl, _ca.Trust, "ssl.endpoint.identification.algorithm="));
        Assert.Contains("not trusted", await server.TryAsync(Ssl, "ssl.endpoint.identification.algorithm="), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_client_of_the_wrong_protocol_is_told_so()
    {
        await using var server = Listen();
        Assert.Contains("uses TLS: set security.protocol", await server.TryAsync(), StringComparison.Ordinal);
        Assert.Contains("does not use TLS", await server.NextRefusalAsync(), StringComparison.Ordinal);
        await using var plain = new GuardedListener("sasl.enabled.mechanisms=SCRAM-SHA-256");
        Assert.Contains("as a listener without TLS does", await plain.TryAsync(Ssl, _ca.Trust), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("TLSv1.2")]
    [InlineData("TLSv1.3")]
    public async Task A_certificate_names_its_user(string version)
    {
        await using var server = Listen(
            "ssl.client.auth=required",
            $"ssl.enabled.protocols={version}",
            "ssl.principal.mapping.rules=RULE:^CN=(.*?),OU=staff$/$1/L, RULE:(.*,O=shop)/$1/"
        );
        Assert.Equal("User:alice", await AsAsync("CN=Alice, OU=staff"));
        Assert.Equal("User:CN=bob,ST=BY,O=shop", await AsAsync("CN=bob, S=BY, O=shop"));
        Assert.DoesNotMatch("^User:", await AsAsync("CN=\"alice,OU=staff\""));
        Assert.Contains(@"matches the certificate CN=alice\,OU\=staff.", await server.NextRefusalAsync(), StringComparison.Ordinal);
        Assert.DoesNotMatch("^User:", await server.TryAsync(Ssl, _ca.Trust));
        Assert.Contains("no certificate", await server.NextRefusalAsync(), StringComparison.Ordinal);

        Task<string> AsAsync(string subject) => server.TryAsync(Ssl, _ca.Trust, _ca.Store("client", _ca.Issue(subject)));
    }

    [Fact]
    public void An_attribute_without_a_keyword_is_spelled_in_hex() =>
        Assert.Equal("1.2.840.113549.1.9.1=#1603614062,CN=x", DistinguishedName.Of(new X500DistinguishedName("E=a@b, CN=x")));

    [Fact]
    public async Task An_intermediate_authority_can_be_the_anchor_but_cannot_be_imitated()
    {
        var (real, imitation, leaf) = (
            _ca.Issue("CN=middle", isAuthority: true),
            _ca.Issue("CN=middle", isAuthority: true),
            _ca.Issue("CN=leaf")
        );
        await using var server = Listen(
            "ssl.client.auth=required",
            $"ssl.truststore.location={_ca.Write("middle.crt", real.ExportCertificatePem(), leaf.ExportCertificatePem())}"
        );
        Assert.Equal("User:CN=x", await AsAsync(_ca.Issue("CN=x", issuer: real), real));
        Assert.DoesNotMatch("^User:", await AsAsync(_ca.Issue("CN=x", issuer: imitation), real));
        Assert.DoesNotMatch("^User:", await AsAsync(_ca.Issue("CN=x", issuer: imitation), imitation, real));
        Assert.DoesNotMatch("^User:", await AsAsync(_ca.Issue("CN=x", issuer: leaf), leaf));
        Assert.DoesNotMatch("^User:", await AsAsync(_ca.Issue("CN=x", toDays: -1, issuer: real), real));

        Task<string> AsAsync(params X509Certificate2[] chain) => server.TryAsync(Ssl, _ca.Trust, _ca.Store("client", chain));
    }

    [Theory]
    [InlineData("ssl.enabled.protocols=TLSv1.3", "ssl.enabled.protocols=TLSv1.2")]
    [InlineData("ssl.cipher.suites=TLS_AES_256_GCM_SHA384", "ssl.cipher.suites=TLS_AES_128_GCM_SHA256")]
    [InlineData("ssl.cipher.suites=TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", "ssl.enabled.protocols=TLSv1.3")]
    public async Task Only_the_configured_versions_and_suites_are_spoken(string own, string other)
    {
        await using var server = Listen(own);
        Assert.Contains("No TLS with", await server.TryAsync(Ssl, _ca.Trust, other), StringComparison.Ordinal);
        Assert.Equal(Anonymous, await server.TryAsync(Ssl, _ca.Trust, own));
    }

    [Fact]
    public async Task A_swapped_link_brings_new_certificates_and_a_broken_store_does_not()
    {
        using var rsa = RSA.Create(2048);
        var second = new CertificateRequest("CN=127.0.0.1", rsa, HashAlgorithmName.SHA256, RSASignaturePadding.Pkcs1).CreateSelfSigned(
            DateTimeOffset.UtcNow.AddDays(-1),
            DateTimeOffset.UtcNow.AddDays(1)
        );
        var trustsSecond = _ca.Store("second", second).Replace("keystore", "truststore", StringComparison.Ordinal);
        var link = Directory.CreateSymbolicLink(_ca.PathOf("..data"), "node").FullName;
        await using var server = Listen($"ssl.keystore.location={link}/tls.crt");
        using var open = await server.ConnectAsync(Ssl, _ca.Trust);
        File.Copy(_ca.PathOf("second/tls.crt"), _ca.PathOf("node/tls.crt"), overwrite: true);
        server.Time.Advance(TimeSpan.FromSeconds(1));
        Assert.Equal(Anonymous, await server.TryAsync(Ssl, _ca.Trust));
        Directory.Delete(link);
        Directory.CreateSymbolicLink(link, "second");
        server.Time.Advance(TimeSpan.FromSeconds(1));
        Assert.Equal(Anonymous, await server.TryAsync(Ssl, trustsSecond));
        Assert.Equal(Anonymous, await GuardedListener.AskAsync(open));
    }

    [Fact]
    public async Task Pem_can_stand_in_the_properties_with_a_chain_and_an_encrypted_key()
    {
        var middle = _ca.Issue("CN=middle", isAuthority: true);
        var own = _ca.Issue("CN=node", issuer: middle);
        var key = own.GetECDsaPrivateKey()!
            .ExportEncryptedPkcs8PrivateKeyPem("secret", new(PbeEncryptionAlgorithm.Aes128Cbc, HashAlgorithmName.SHA256, 10));
        string[] store =
        [
            $"ssl.keystore.key={key.ReplaceLineEndings(" ")}",
            $"ssl.keystore.certificate.chain={own.ExportCertificatePem()}{middle.ExportCertificatePem()}".ReplaceLineEndings(""),
        ];
        await using var server = new GuardedListener([.. store, "ssl.key.password=secret"]);
        Assert.Equal(Anonymous, await server.TryAsync(Ssl, $"ssl.truststore.certificates={_ca.Root.ExportCertificatePem()}"));
        Assert.Contains(
            "ssl.key.password is wrong",
            Assert.Throws<InvalidDataException>(() => new GuardedListener([.. store, "ssl.key.password=x"])).Message,
            StringComparison.Ordinal
        );
    }

    [KafkaToolsTheory]
    [Trait("Category", "Slow")]
    [InlineData("JKS", "EC")]
    [InlineData("JKS", "RSA")]
    [InlineData("PKCS12", "EC")]
    public async Task The_stores_of_keytool_work(string type, string algorithm)
    {
        var (keys, trust) = (_ca.PathOf("keys"), _ca.PathOf("trust"));
        string[] common = ["-J-XX:TieredStopAtLevel=1", "-storetype", type, "-storepass", "secret", "-noprompt", "-keystore"];
        await new Tool(
            "keytool",
            ["-genkeypair", .. common, keys, "-keyalg", algorithm, "-keypass", "secret", "-dname", "CN=127.0.0.1"]
        ).OutputAsync();
        await new Tool("keytool", ["-importcert", .. common, trust, "-file", _ca.PathOf("ca.crt")]).OutputAsync();
        string[] stores =
        [
            $"ssl.keystore.location={keys}",
            $"ssl.keystore.type={type}",
            $"ssl.truststore.location={trust}",
            $"ssl.truststore.type={type}",
            "ssl.truststore.password=secret",
        ];
        await using var server = Listen([.. stores, "ssl.keystore.password=secret", "ssl.client.auth=required"]);
        Assert.Equal(
            "User:CN=x",
            await server.TryAsync(
                Ssl,
                $"ssl.truststore.location={keys}",
                "ssl.truststore.password=secret",
                _ca.Store("client", _ca.Issue("CN=x"))
            )
        );
        Assert.Contains(
            "its password is wrong",
            Assert.Throws<InvalidDataException>(() => Listen([.. stores, "ssl.keystore.password=x"])).Message,
            StringComparison.Ordinal
        );
        await new Tool("keytool", ["-importcert", .. common, keys, "-alias", "ca", "-file", _ca.PathOf("ca.crt")]).OutputAsync();
        await using var issued = Listen();
        Assert.Equal(Anonymous, await issued.TryAsync(Ssl, $"ssl.truststore.location={keys}", "ssl.truststore.password=secret"));
    }

    [Fact]
    public async Task A_key_store_as_trust_store_does_not_trust_its_issuers()
    {
        var own = _ca.Issue("CN=own");
        await using var server = Listen(["ssl.client.auth=required", .. TrustPkcs12([own, WithoutKey(_ca.Root)])]);
        Assert.Equal("User:CN=own", await server.TryAsync(Ssl, _ca.Trust, _ca.Store("client", own)));
        Assert.DoesNotMatch("^User:", await server.TryAsync(Ssl, _ca.Trust, _ca.Store("client", _ca.Issue("CN=sibling"))));
    }

    [Fact]
    public async Task A_trust_store_can_have_hundreds_of_certificates()
    {
        var trust = TrustPkcs12([.. Enumerable.Range(0, 200).Select(i => _ca.Issue($"CN={i}")).Append(_ca.Root).Select(WithoutKey)]);
        await using var server = Listen();
        Assert.Equal(Anonymous, await server.TryAsync([Ssl, .. trust]));
    }

    private static X509Certificate2 WithoutKey(X509Certificate2 certificate) => X509CertificateLoader.LoadCertificate(certificate.RawData);

    private string[] TrustPkcs12(X509Certificate2Collection certificates)
    {
        File.WriteAllBytes(_ca.PathOf("trust.p12"), certificates.Export(X509ContentType.Pkcs12, "secret")!);
        return [$"ssl.truststore.location={_ca.PathOf("trust.p12")}", "ssl.truststore.password=secret"];
    }
}
