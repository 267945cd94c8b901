using System.Text;
using Confluent.Kafka;
using Confluent.Kafka.Admin;
using RabbitMQ.Client;
using RabbitMQ.Client.Exceptions;

namespace LogCluster.Interop.StoredData;

/// <summary>
/// Writes the same content with any release, and verifies it on the current node: records, transactions, offsets, a queue, a delayed
/// message, users and permissions. Additions require regenerated files, or a condition on the release.
/// </summary>
internal sealed class StoredContent(StoredNode node, Release release)
{
    private const long FirstTimestampMs = 1_700_000_000_000;
    private const long DelayMs = 365 * TimeSpan.MillisecondsPerDay;

    /// <summary>Its spelling differs from the one that a conversion would derive from the ACLs of release 0.10.0.</summary>
    private const string ShopPattern = @"^(shop-|amq\.default$)";

    private static readonly TopicPartition Orders = new("orders", 0);

    /// <summary>Starts a new node, fills it, and kills it. The files stem from a clean shutdown and from the journal after it.</summary>
    public async Task WriteAsync()
    {
        await node.StartAsync();
        await WriteUsersAsync();
        await WriteQueuesAsync();
        await StockClient.CreateAsync(node.Bootstrap, Orders.Topic, "retention.ms=-1", "flush.policy=group");
        using (var producer = await OpenProducerAsync())
        {
            await SendAsync(producer, 0, 1);
            producer.CommitTransaction();
            await SendAsync(producer, 2);
            producer.AbortTransaction();
        }

        await node.RestartAsync(Signals.Terminate);
        using var shipper = await OpenProducerAsync();
        using var billing = OpenConsumer("billing");
        using var auditing = OpenConsumer("auditing");
        billing.Commit([new(Orders, 1)]);
        await SendAsync(shipper, 3);
        shipper.SendOffsetsToTransaction([new(Orders, 2)], auditing.ConsumerGroupMetadata, Wait.DefaultTimeout);
        shipper.CommitTransaction();
        // This transaction stays open.
        await SendAsync(shipper, 4);
        if (release.HasBackup)
        {
            Directory.CreateDirectory(Path.Combine(node.Root, "backup"));
            await File.WriteAllTextAsync(Path.Combine(node.Root, StoredNode.KeyFile), "the-key-of-the-stored-backups\n");
            await node.LogctlAsync($"backup start {StoredNode.Backup} --key-file {StoredNode.KeyFile}");
            await node.LogctlAsync("backup now");
        }

        await node.StopAsync(Signals.Kill);
    }

    public Task VerifyAsync() => Task.WhenAll(Task.Run(VerifyTopicAsync), VerifyUsersAsync(), VerifyQueuesAsync());

    private async Task WriteUsersAsync()
    {
        var passwordFile = Path.Combine(node.Root, "password");
        await File.WriteAllTextAsync(passwordFile, StoredNode.Password);
        await node.LogctlAsync("users create admin --new-password-file password");
        await node.LogctlAsync("users create reader --new-password-file password");
        await node.LogctlAsync("acls add reader read topic/orders");
        await node.LogctlAsync("acls add reader read group/billing");
        await node.LogctlAsync("quotas set user/reader --consume 5000000");
        if (release.HasRabbitUsers)
        {
            using var api = node.OpenApi("admin");
            await api.ExpectAsync(201, "PUT users/shop", new { password = StoredNode.Password, tags = "management" });
            await api.ExpectAsync(
                201,
                "PUT permissions/%2F/shop",
                new
                {
                    configure = ShopPattern,
                    write = ".*",
                    read = "^shop-",
                }
            );
        }
        else
        {
            await node.LogctlAsync("users create shop --new-password-file password");
            await node.LogctlAsync("acls add shop all topic/shop-*");
            await node.LogctlAsync("acls add shop all group/shop-*");
        }

        File.Delete(passwordFile);
    }

    private async Task VerifyUsersAsync()
    {
        using var admin = StockClient.Admin(node.Bootstrap);
        var everything = new AclBindingFilter
        {
            PatternFilter = new() { Type = ResourceType.Any, ResourcePatternType = ResourcePatternType.Any },
            EntryFilter = new() { Operation = AclOperation.Any, PermissionType = AclPermissionType.Any },
        };
        string[] ofShop = release.HasRabbitUsers ? [] : ["User:shop All Group shop-", "User:shop All Topic shop-"];
        Assert.Equal(
            ["User:reader Read Group billing", "User:reader Read Topic orders", .. ofShop],
            (await admin.DescribeAclsAsync(everything))
                .AclBindings.Select(acl => $"{acl.Entry.Principal} {acl.Entry.Operation} {acl.Pattern.Type} {acl.Pattern.Name}")
                .Order(StringComparer.Ordinal)
        );
        Assert.Matches("reader.*5000000", await node.LogctlAsync("quotas list -o csv"));
        if (release.HasRabbitUsers)
        {
            using var api = node.OpenApi("admin");
            Assert.Equal(
                $"shop / {ShopPattern} .* ^shop-",
                await api.ReadAsync("permissions/%2F/shop", "user", "vhost", "configure", "write", "read")
            );
            Assert.Equal("""["management"]""", (await api.ExpectAsync(200, "GET users/shop"))!["tags"]!.ToJsonString());
        }

        await using var shop = await node.ConnectAsync("shop");
        var refusal = await Assert.ThrowsAsync<OperationInterruptedException>(() => shop.DeclareAsync("salaries"));
        Assert.Equal(403, refusal.ShutdownReason!.ReplyCode);
    }

    private async Task WriteQueuesAsync()
    {
        await using var shop = await node.ConnectAsync("shop");
        await shop.DeclareAsync("shop-failed");
        await shop.DeclareAsync("shop-reminders");
        await shop.Channel.ExchangeDeclareAsync("shop-errors", "fanout", durable: true);
        await shop.Channel.QueueBindAsync("shop-failed", "shop-errors", "");
        await shop.DeclareAsync("shop-jobs", new() { ["x-max-priority"] = 5, ["x-dead-letter-exchange"] = "shop-errors" });
        var delayed = new Dictionary<string, object?> { ["x-delayed-type"] = "direct" };
        await shop.Channel.ExchangeDeclareAsync("shop-later", "x-delayed-message", durable: true, arguments: delayed);
        await shop.Channel.QueueBindAsync("shop-reminders", "shop-later", "remind");
        var delay = new BasicProperties { Headers = new Dictionary<string, object?> { ["x-delay"] = DelayMs } };
        await shop.Channel.BasicPublishAsync("shop-later", "remind", mandatory: false, delay, "delayed"u8.ToArray());
        foreach (var text in new[] { "unacknowledged", "acknowledged", "rejected", "ready" })
            await shop.PublishAsync("shop-jobs", text, properties: new() { MessageId = $"id-{text}", Persistent = true });
        for (var i = 0; i < 3; i++)
            await shop.GetAsync("shop-jobs", autoAck: false);
        await shop.Channel.BasicAckAsync(deliveryTag: 2, multiple: false);
        await shop.Channel.BasicRejectAsync(deliveryTag: 3, requeue: false);
        await shop.PublishAsync("shop-jobs", "urgent", properties: new() { MessageId = "id-urgent", Priority = 4 });
        await Wait.ForAsync(() => shop.Channel.MessageCountAsync("shop-failed"), count => count == 1);
    }

    private async Task VerifyQueuesAsync()
    {
        await using var shop = await node.ConnectAsync("shop");
        List<BasicGetResult> jobs = [];
        while (await shop.Channel.BasicGetAsync("shop-jobs", autoAck: false) is { } job)
            jobs.Add(job);
        Assert.Equal(
            ["id-urgent urgent", "id-unacknowledged unacknowledged", "id-ready ready"],
            jobs.Select(job => $"{job.BasicProperties.MessageId} {Encoding.UTF8.GetString(job.Body.Span)}")
        );
        Assert.True(jobs[1].Redelivered);

        // The stored dead-letter route and the stored delay still run with their owner's permissions.
        await shop.Channel.BasicRejectAsync(jobs[0].DeliveryTag, requeue: false);
        await shop.ConsumeAsync("shop-failed");
        Assert.Equal(["rejected", "urgent"], await shop.ReceiveUntilAsync("urgent"));
        await shop.ConsumeAsync("shop-reminders");
        Assert.Equal(["rejected", "urgent", "delayed"], await shop.ReceiveUntilAsync("delayed"));

        using var admin = StockClient.Admin(node.Bootstrap);
        Assert.Equal("group", (await SettingsOfAsync(admin, "__share_group_state"))["flush.policy"]);
    }

    private async Task VerifyTopicAsync()
    {
        using var admin = StockClient.Admin(node.Bootstrap);
        var settings = await SettingsOfAsync(admin, Orders.Topic);
        Assert.Equal(("-1", "group"), (settings["retention.ms"], settings["flush.policy"]));
        using var auditing = OpenConsumer("auditing");
        Assert.Equal(2, auditing.Committed([Orders], Wait.DefaultTimeout).Single().Offset.Value);
        using var billing = OpenConsumer("billing", user: "reader");
        Assert.Equal(1, billing.Committed([Orders], Wait.DefaultTimeout).Single().Offset.Value);

        // The new producer aborts the open transaction, so the reader reaches the new record.
        using var producer = await OpenProducerAsync();
        await SendAsync(producer, 5);
        producer.CommitTransaction();
        billing.Assign(new TopicPartitionOffset(Orders, Offset.Beginning));
        int[] committed = [0, 1, 3, 5];
        var records = committed.Select(_ => billing.Consume(Wait.DefaultTimeout)).ToList();
        Assert.Equal(committed.Select(number => Describe(RecordOf(number))), records.Select(record => Describe(record.Message)));
        Assert.Equal([0, 1, 5], records.Take(3).Select(record => record.Offset.Value));

        static string Describe(Message<string, string> record) =>
            $"{record.Key} {record.Value} {record.Timestamp.UnixTimestampMs} "
            + string.Join(',', record.Headers.Select(header => $"{header.Key}={Encoding.UTF8.GetString(header.GetValueBytes())}"));
    }

    private static Message<string, string> RecordOf(int number) =>
        new()
        {
            Key = $"order-{number}",
            Value = $"{number} × café".PadRight(200, '.'),
            Timestamp = new(FirstTimestampMs + number, TimestampType.CreateTime),
            Headers = StockClient.HeadersOf(("trace", $"t{number}")),
        };

    /// <summary>Begins a transaction, and writes the records with these numbers.</summary>
    private static async Task SendAsync(IProducer<string, string> producer, params int[] numbers)
    {
        producer.BeginTransaction();
        foreach (var number in numbers)
            await producer.ProduceAsync(Orders, RecordOf(number));
    }

    private static async Task<Dictionary<string, string>> SettingsOfAsync(IAdminClient admin, string topic) =>
        (await admin.DescribeConfigsAsync([new() { Type = ResourceType.Topic, Name = topic }]))
            .Single()
            .Entries.Values.Where(entry => entry.Source == ConfigSource.DynamicTopicConfig)
            .ToDictionary(entry => entry.Name, entry => entry.Value);

    private async Task<IProducer<string, string>> OpenProducerAsync()
    {
        var config = new ProducerConfig(StockClient.Reaching(node.Bootstrap))
        {
            TransactionalId = "shipper",
            TransactionTimeoutMs = 900_000,
            CompressionType = CompressionType.Zstd,
        };
        var producer = new ProducerBuilder<string, string>(config).SetLogHandler((_, _) => { }).Build();
        await Task.Run(() => producer.InitTransactions(Wait.DefaultTimeout));
        return producer;
    }

    private IConsumer<string, string> OpenConsumer(string group, string? user = null)
    {
        var config = new ConsumerConfig
        {
            BootstrapServers = user is null ? node.Bootstrap : node.SaslBootstrap,
            GroupId = group,
            EnableAutoCommit = false,
            CheckCrcs = true,
        };
        if (user is not null)
        {
            config.SecurityProtocol = SecurityProtocol.SaslPlaintext;
            config.SaslMechanism = SaslMechanism.ScramSha512;
            config.SaslUsername = user;
            config.SaslPassword = StoredNode.Password;
        }

        return new ConsumerBuilder<string, string>(config).SetLogHandler((_, _) => { }).Build();
    }
}
