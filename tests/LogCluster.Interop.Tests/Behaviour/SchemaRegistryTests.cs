using System.Net;
using Avro.Generic;
using Confluent.Kafka;
using Confluent.SchemaRegistry;
using Confluent.SchemaRegistry.Serdes;
using Google.Protobuf;
using Google.Protobuf.Reflection;

namespace LogCluster.Interop.Tests.Behaviour;

/// <summary>Stock serializers against the registry of real nodes. They write through one node, and read through another.</summary>
public sealed class SchemaRegistryTests
{
    private const string OrderJson = """{"item":"tea","count":2}""";

    [Fact]
    public async Task Records_of_all_serializers_are_read_by_their_deserializers_and_by_logctl()
    {
        string[] urls = [.. Enumerable.Range(0, 3).Select(_ => $"http://127.0.0.1:{Ports.Free()}")];
        await using var cluster = await BrokerCluster.StartAsync(3, id => [$"schema.registry.listener={urls[id - 1]}"]);
        await LogctlAsync("topics create avro json --partitions 1 --config schema.validation.value=full");
        await LogctlAsync("topics create scripts --partitions 1");
        using var writing = ClientOf(urls[0]);
        using var reading = ClientOf(urls[1]);
        var record = new GenericRecord(
            (Avro.RecordSchema)
                Avro.Schema.Parse(
                    """{"type":"record","name":"a.Order","fields":[{"name":"item","type":"string"},{"name":"count","type":"int"}]}"""
                )
        );
        record.Add("item", "tea");
        record.Add("count", 2);
        foreach (var place in Enum.GetValues<SchemaIdSerializerStrategy>())
        {
            await RoundTripAsync(
                "avro",
                record,
                new AvroSerializer<GenericRecord>(writing, new AvroSerializerConfig { SchemaIdStrategy = place }),
                new AvroDeserializer<GenericRecord>(reading)
            );
            await RoundTripAsync(
                "json",
                new Order("tea", 2),
                new JsonSerializer<Order>(writing, new JsonSerializerConfig { SchemaIdStrategy = place }),
                new JsonDeserializer<Order>(reading)
            );
        }

        await new Tool(
            "env",
            "no_proxy=*",
            "node",
            Path.Combine(Repository.Clients, "schema-serializers.cjs"),
            cluster.Bootstrap,
            urls[1],
            urls[2]
        ).RunAsync();

        Assert.Equal(
            Enumerable.Repeat(OrderJson, 13),
            (await LogctlAsync("consume avro json scripts")).ToLowerInvariant().Trim().Split('\n')
        );

        foreach (var file in Directory.GetFiles(Repository.Clients, "*.proto").Append("/usr/include/google/protobuf/descriptor.proto"))
        {
            var set = await new Tool(
                "sh",
                "-c",
                "protoc -I/usr/include -I\"$0\" -o/dev/stdout \"$1\" | base64",
                Repository.Clients,
                file
            ).OutputAsync();
            var descriptor = FileDescriptorSet.Parser.ParseFrom(Convert.FromBase64String(set)).File.Single();
            Assert.Equal(
                await writing.RegisterSchemaAsync(
                    $"binary/{descriptor.Name}",
                    new Schema(descriptor.ToByteString().ToBase64(), SchemaType.Protobuf)
                ),
                await reading.RegisterSchemaAsync(descriptor.Name, new Schema(await File.ReadAllTextAsync(file), SchemaType.Protobuf))
            );
        }

        Task<string> LogctlAsync(string command) =>
            new Tool(Executables.Logctl, ["-b", cluster.Bootstrap, .. command.Split(' ')]).OutputAsync();

        async Task RoundTripAsync<T>(string topic, T value, IAsyncSerializer<T> serializer, IAsyncDeserializer<T> deserializer)
        {
            var context = new SerializationContext(MessageComponentType.Value, topic, []);
            var bytes = await serializer.SerializeAsync(value, context);
            Assert.Equal(value, await deserializer.DeserializeAsync(bytes, isNull: false, context));
            using var producer = new ProducerBuilder<Null, byte[]>(
                new ProducerConfig { BootstrapServers = cluster.Bootstrap, EnableIdempotence = true }
            ).Build();
            await producer.ProduceAsync(topic, new() { Value = bytes, Headers = context.Headers });
        }
    }

    [Fact]
    public async Task The_port_has_the_TLS_and_the_users_of_the_node_and_refuses_pages()
    {
        using var authority = new TestAuthority();
        var (url, certificate) = ($"https://127.0.0.1:{Ports.Free()}", authority.Issue("CN=node"));
        await using var node = await BrokerProcess.StartAsync(
            $"schema.registry.listener={url}",
            authority.Store("node", certificate),
            "logcluster.initial.scram.users=SCRAM-SHA-512=[name=app,password=secret]",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,USERS:SASL_PLAINTEXT",
            $"listeners=PLAINTEXT://127.0.0.1:{Ports.Free()},USERS://127.0.0.1:{Ports.Free()}",
            "sasl.enabled.mechanisms=SCRAM-SHA-512"
        );
        using var http = new HttpClient(
            new HttpClientHandler
            {
                UseProxy = false,
#pragma warning disable MA0039 // The test only has to recognise its own certificate.
                ServerCertificateCustomValidationCallback = (_, shown, _, _) => shown?.Subject == "CN=node",
#pragma warning restore MA0039
            }
        )
        {
            BaseAddress = new(url),
        };
        await ExpectAsync("\"error_code\":401", "\"int\"");
        http.DefaultRequestHeaders.Authorization = new("Basic", Convert.ToBase64String("app:secret"u8));
        await ExpectAsync("\"id\":1", "\"int\"" + new string(' ', 500_000));
        http.DefaultRequestHeaders.Add("Origin", "https://example.org");
        await ExpectAsync("\"error_code\":40301", "\"long\"");
        http.DefaultRequestHeaders.Authorization = new("Basic", Convert.ToBase64String("app:guess"u8));
        await ExpectAsync("\"error_code\":401", "\"long\"");

        async Task ExpectAsync(string part, string schema)
        {
            using var response = await http.PostAsJsonAsync("/subjects/a/versions", new { schema });
            Assert.Contains(part, await response.Content.ReadAsStringAsync());
        }
    }

    [Fact]
    public async Task A_test_cluster_keeps_its_registry_when_a_node_is_killed()
    {
        await using var kafka = await Testing.TestCluster.StartAsync(new() { NodeCount = 3, UseSchemaRegistry = true });
        using var registry = ClientOf(kafka.SchemaRegistryUrl);
        Assert.Equal(1, await registry.RegisterSchemaAsync("a", new Schema("\"int\"", SchemaType.Avro)));
        await kafka.Nodes[0].KillAsync();
        Assert.Equal(2, await registry.RegisterSchemaAsync("a", new Schema("\"long\"", SchemaType.Avro)));
    }

    private static CachedSchemaRegistryClient ClientOf(string url) =>
        new(new SchemaRegistryConfig { Url = url, MaxRetries = 10 }, new WebProxy());

    public sealed record Order(string Item, int Count);
}
