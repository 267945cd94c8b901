using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using LogCluster.Core;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Protocol;

namespace LogCluster.LoadGenerator;

/// <summary>Measures the broker's CPU for a GB over TLS, beside Kafka, and for a small request with and without 10,000 ACLs.</summary>
internal static class SecuritySuite
{
    private const int Port = 24_492;
    private const int KafkaPort = 24_892;
    private const int RecordBytes = 1_000;
    private const int RecordsPerGigabyte = 1_000_000;
    private const int Acls = 10_000;
    private const int Rounds = 9;
    private const int RequestsPerRound = 20_000;

    private static readonly TimeSpan Timeout = TimeSpan.FromMinutes(1);

    public static async Task<int> RunAsync(SuiteOptions options)
    {
        var pem = WriteCertificate();
        Console.WriteLine("| CPU for a GB over TLS | in | out |\n|---|---|---|");
        await using (var own = new LogClusterBroker(options.Server, Port) { Settings = WithTls(pem, Port, "") })
            await MeasureTlsAsync(own, pem);
        if (options.KafkaDirectory is { } scripts)
        {
            await using var kafka = new KafkaBroker(scripts, KafkaPort)
            {
                Settings = WithTls(pem, KafkaPort, $",CONTROLLER://127.0.0.1:{KafkaPort + 1_000}"),
            };
            await MeasureTlsAsync(kafka, pem);
        }

        File.Delete(pem);
        await MeasureAclsAsync(options.Server);
        return 0;
    }

    private static string WriteCertificate()
    {
        using var key = RSA.Create(2_048);
        var request = new CertificateRequest("CN=bench", key, HashAlgorithmName.SHA256, RSASignaturePadding.Pkcs1);
        var names = new SubjectAlternativeNameBuilder();
        names.AddIpAddress(IPAddress.Loopback);
        request.CertificateExtensions.Add(names.Build());
        using var certificate = request.CreateSelfSigned(DateTimeOffset.UtcNow.AddDays(-1), DateTimeOffset.UtcNow.AddDays(1));
        var path = Path.GetTempFileName();
        File.WriteAllLines(path, [key.ExportPkcs8PrivateKeyPem(), certificate.ExportCertificatePem()]);
        return path;
    }

    private static string[] WithTls(string pem, int port, string controller) =>
        [
            $"listeners=PLAINTEXT://127.0.0.1:{port},SSL://127.0.0.1:{port + 1}{controller}",
            $"advertised.listeners=PLAINTEXT://127.0.0.1:{port},SSL://127.0.0.1:{port + 1}",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT",
            "ssl.keystore.type=PEM",
            $"ssl.keystore.location={pem}",
        ];

    /// <summary>The first GB lets the JVM compile, and is not printed.</summary>
    private static async Task MeasureTlsAsync(Broker broker, string pem)
    {
        await FirstProduce.TimeAsync(broker.Start, broker.Port);
        var (bootstrap, payload) = ($"127.0.0.1:{broker.Port + 1}", Payload.Of(RecordBytes));
        foreach (var topic in new[] { "warm", "measured" })
        {
            var before = broker.Figures.CpuSeconds;
            StockClient.Produce(bootstrap, topic, payload, RecordsPerGigabyte, "none", authority: pem);
            var between = broker.Figures.CpuSeconds;
            StockClient.Consume(bootstrap, topic, RecordsPerGigabyte, pem);
            if (topic == "measured")
                Console.WriteLine($"| {broker.Name} | {between - before:F2} s | {broker.Figures.CpuSeconds - between:F2} s |");
        }
    }

    private static async Task MeasureAclsAsync(string server)
    {
        await using var open = new LogClusterBroker(server, Port);
        await using var guarded = new LogClusterBroker(server, Port + 1)
        {
            Settings =
            [
                "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                "allow.everyone.if.no.acl.found=true",
            ],
        };
        using var ofOpen = await StartAsync(open);
        using var ofGuarded = await StartAsync(guarded);
        foreach (var creations in Enumerable.Range(0, Acls).Select(WriteAcl).Chunk(1_000))
        {
            using var created = await ofGuarded.SendAsync(new CreateAclsRequest { Creations = [.. creations] }, 3, Timeout);
            Invariant.Check(created.Body.Results.TrueForAll(result => result.ErrorCode == ErrorCode.None));
        }

        var ratios = new List<double>();
        for (var round = 0; round < Rounds; round++)
            ratios.Add(await CpuSecondsAsync(guarded, ofGuarded) / await CpuSecondsAsync(open, ofOpen));
        ratios.Sort();
        Console.WriteLine(
            $"\nA request with {Acls:N0} ACLs costs {ratios[Rounds / 2]:F2} times as much as without an authorizer ({ratios[0]:F2} to "
                + $"{ratios[^1]:F2})."
        );
    }

    /// <summary>Allows a user to write to a topic, or to a prefix. Ten users share each, and the client is one of them.</summary>
    private static CreateAclsRequest.AclCreation WriteAcl(int number) =>
        new()
        {
            ResourceType = 2,
            ResourceName = $"t{number / 10}",
            ResourcePatternType = (sbyte)(3 + (number % 2)),
            Principal = number % 10 == 9 ? "User:ANONYMOUS" : $"User:u{number}",
            Host = "*",
            Operation = 4,
            PermissionType = 3,
        };

    private static async Task<BrokerClient> StartAsync(Broker broker)
    {
        await FirstProduce.TimeAsync(broker.Start, broker.Port);
        StockClient.Produce(broker.Bootstrap, "t500", Payload.Of(RecordBytes), 1, "none");
        return await BrokerClient.ConnectAsync(
            new TcpNetwork(new TcpNetworkOptions()),
            new PeerAddress("127.0.0.1", broker.Port),
            "bench",
            TimeProvider.System,
            Timeout
        );
    }

    private static async Task<double> CpuSecondsAsync(Broker broker, BrokerClient client)
    {
        var (request, before) = (ManyPartitions.RecordForEach("t500", 1), broker.Figures.CpuSeconds);
        for (var i = 0; i < RequestsPerRound; i++)
        {
            using var response = await client.SendAsync(request, 7, Timeout);
            Invariant.Check(response.Body.Responses[0].PartitionResponses[0].ErrorCode == ErrorCode.None);
        }

        return broker.Figures.CpuSeconds - before;
    }
}
