using System.Net.Security;
using System.Security.Cryptography.X509Certificates;
using RabbitMQ.Client;
using RabbitMQ.Client.Exceptions;
using Lite = Amqp;

namespace LogCluster.Interop.Amqp;

/// <summary>A node from <c>logctl security init</c>, whose listener for AMQP shares the certificate, the users and the ACLs.</summary>
public sealed class SecuredAmqpTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("logcluster-amqps-").FullName;
    private readonly int _port = Ports.Free([.. SecurityFiles.PortOffsets, 3]);

    [Fact]
    public async Task A_SCRAM_user_works_over_TLS_until_the_rights_are_revoked()
    {
        var files = await SecurityFiles.CreateAsync(_directory, "--hosts", "127.0.0.1", "--port", $"{_port}");
        string[] settings =
        [
            .. files.SettingsOf(1, "").Where(line => line is [not '#', ..]),
            $"amqp.listeners=CLIENT://127.0.0.1:{_port + 3}",
        ];
        using var node = new NodeProcess([Executables.Server, .. NodeProcess.Set(settings)]);
        await node.ReadyAsync();
        var brokers = $"127.0.0.1:{_port + 2}";
        await files.ApplyUserAsync(brokers, "topic/orders", "group/orders");
        foreach (var user in new[] { "guest", SecurityFiles.User })
        {
            var refusal = await Assert.ThrowsAsync<BrokerUnreachableException>(() => ConnectAsync(user, "guest"));
            Assert.IsType<AuthenticationFailureException>(refusal.InnerException);
        }

        await using var publisher = await ConnectAsync();
        await using var reader = await ConnectAsync();
        await using var intruder = await ConnectAsync();
        await publisher.DeclareAsync("orders");
        var consumer = await reader.ConsumeAsync("orders");
        await publisher.PublishAsync("orders", "allowed");
        await reader.ReceiveUntilAsync("allowed");
        await AssertRefusedAsync(intruder, () => intruder.DeclareAsync("salaries"));
        var factory = new Lite.ConnectionFactory { SSL = { RemoteCertificateValidationCallback = IsTrusted } };
        var secured = await factory.CreateAsync(new Lite.Address("127.0.0.1", _port + 3, SecurityFiles.User, SecurityFiles.Password));
        var link = new Lite.SenderLink(new(secured), "idle", "orders");

        await files.LogctlAsync(brokers, "acls", "add", SecurityFiles.User, "read", "topic/orders", "--deny");
        await publisher.PublishAsync("orders", "secret");
        await Wait.UntilAsync(() => !consumer.IsRunning);
        Assert.Equal("allowed", Assert.Single(reader.Received).Text);

        await files.LogctlAsync(brokers, "acls", "delete", SecurityFiles.User, "all", "topic/orders", "--execute");
        await AssertRefusedAsync(publisher, () => publisher.PublishAsync("orders", "refused"));
        await Wait.UntilAsync(() => link.IsClosed);
        Assert.Equal("amqp:unauthorized-access", $"{link.Error.Condition}");
        await files.LogctlAsync(brokers, "users", "delete", SecurityFiles.User, "--execute");
        await Wait.UntilAsync(() => secured.IsClosed);
    }

    [Fact]
    public async Task A_signed_token_is_a_password_and_names_its_user()
    {
        using var issuer = new TestAuthority();
        await using var node = BrokerProcess.Create([
            $"listeners=SASL_PLAINTEXT://127.0.0.1:{_port}",
            $"amqp.listeners=SASL_PLAINTEXT://127.0.0.1:{_port + 3}",
            "sasl.enabled.mechanisms=OAUTHBEARER",
            .. issuer.OAuth,
        ]);
        await node.Launch();
        var refusal = await Assert.ThrowsAsync<BrokerUnreachableException>(() => ShowAsync(issuer.Token(algorithm: "none")));
        Assert.IsType<AuthenticationFailureException>(refusal.InnerException);
        await using var client = await ShowAsync(issuer.Token());
        await client.Channel.QueueDeclareAsync("mine");
        await client.Channel.BasicPublishAsync("", "mine", mandatory: true, new BasicProperties { UserId = "alice" }, "signed"u8.ToArray());
        Assert.Equal("signed", await client.GetAsync("mine"));

        var session = new Lite.Session(
            await Lite.Connection.Factory.CreateAsync(new Lite.Address($"amqp://any:{issuer.Token()}@127.0.0.1:{_port + 3}"))
        );
        var (responses, requests) = (
            new Lite.ReceiverLink(session, "pair", "/management"),
            new Lite.SenderLink(session, "pair", "/management")
        );
        Refresh(issuer.Token());
        Assert.Equal("204", (await responses.ReceiveAsync(Wait.DefaultTimeout)).Properties.Subject);
        Refresh(issuer.Token(algorithm: "none"));
        await Wait.UntilAsync(() => session.Connection.IsClosed);

        void Refresh(string token) =>
            requests.Send(
                new(token)
                {
                    Properties = new() { Subject = "PUT", To = "/auth/tokens" },
                },
                null,
                null
            );
        Task<AmqpClient> ShowAsync(string token) => AmqpClient.ConnectAsync($"amqp://any:{token}@127.0.0.1:{_port + 3}");
    }

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    private static async Task AssertRefusedAsync(AmqpClient client, Func<Task> call)
    {
        await Assert.ThrowsAnyAsync<OperationInterruptedException>(call);
        Assert.Equal(Constants.AccessRefused, client.Channel.CloseReason!.ReplyCode);
    }

    private Task<AmqpClient> ConnectAsync(string user = SecurityFiles.User, string password = SecurityFiles.Password) =>
        AmqpClient.ConnectAsync($"amqps://{user}:{password}@127.0.0.1:{_port + 3}", factory =>
            factory.Ssl.CertificateValidationCallback = IsTrusted
        );

    private bool IsTrusted(object sender, X509Certificate? certificate, X509Chain? chain, SslPolicyErrors errors)
    {
        chain!.ChainPolicy.TrustMode = X509ChainTrustMode.CustomRootTrust;
        chain.ChainPolicy.CustomTrustStore.ImportFromPemFile(Path.Combine(_directory, "ca.pem"));
        return chain.Build((X509Certificate2)certificate!);
    }
}
