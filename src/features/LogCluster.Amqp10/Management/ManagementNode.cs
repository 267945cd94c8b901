using System.Buffers.Text;
using System.Web;
using LogCluster.Amqp10.Wire;
using LogCluster.Core;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Protocols;

namespace LogCluster.Amqp10.Management;

/// <summary>
/// Serves RabbitMQ's <c>/management</c> address, a subset of the OASIS draft "HTTP Semantics and Content over AMQP". A request has its
/// method in the subject and its path in <c>to</c>; a response has its status in the subject.
/// </summary>
internal sealed class ManagementNode(QueueConnection connection)
{
    private static readonly Response NoContent = new(204, body => body.Null());

    private readonly TopologyAdmin _admin = new(connection);

    /// <summary>Executes a request and returns the encoded response. An <see cref="AmqpException"/> must close the connection.</summary>
    public async Task<byte[]> ServeAsync(MessageSections request, ReadOnlyMemory<byte> body)
    {
        var (method, path) = (request[PropertyField.Subject].Text, request[PropertyField.To].Text ?? "");
        var response = NoContent;
        if ((method, path) is ("PUT", "/auth/tokens"))
            await connection.Login.RefreshAsync(body);
        else
            response = await RespondAsync(method, path, request.HasEncodedBody ? TypedValue.Read(body) : default);
        return ValueWriter.Encode(writer =>
        {
            writer
                .List(Descriptor.Properties)
                .Omit("message-id", "user-id", "to")
                .Text($"{response.Status}")
                .Omit("reply-to")
                .Value(request[PropertyField.MessageId])
                .End();
            writer.Describe(Descriptor.ApplicationProperties).Table([Field.Of("http:response", "1.1")]);
            response.WriteBody(writer.Describe(Descriptor.AmqpValue));
        });
    }

    private static FieldTable ArgumentsOf(TypedValue body) => FieldTable.Of(body["arguments"].ToFields());

    private static Response CountOf(long messageCount) =>
        new(200, body => body.Map().Text("message_count").Number(FormatCode.Unsigned64, messageCount).End());

    private static Response ResponseOf(QueueDescription queue) => new(queue.IsNew ? 201 : 200, body =>
        {
            var declared = queue.Declaration;
            body.Map().Text("name").Text(declared.Name).Text("vhost").Text(queue.VirtualHost).Text("type").Text(queue.Type);
            body.Text("durable")
                .Flag(declared.Durable)
                .Text("auto_delete")
                .Flag(declared.AutoDelete)
                .Text("exclusive")
                .Flag(declared.Exclusive);
            body.Text("arguments").Table(declared.Arguments.Fields.Append(Field.Of("x-queue-type", queue.Type)));
            body.Text("leader").Text(queue.Leader).Text("replicas").Texts(FormatCode.String32, queue.Replicas);
            body.Text("message_count").Number(FormatCode.Unsigned64, queue.Counts.Messages);
            body.Text("consumer_count").Number((uint)queue.Counts.Consumers).End();
        });

    private static BindingRequest BindingOf(string? source, string? queue, string? exchange, string? key, FieldTable arguments) =>
        source is null || (queue is null) == (exchange is null)
            ? throw Errors.InvalidField("a binding requires a source, and either a destination queue or a destination exchange")
            : new(
                Addresses.Checked(source),
                Addresses.Checked(queue ?? exchange!),
                queue is not null,
                Addresses.Checked(key ?? ""),
                arguments
            );

    /// <summary>Parses the parameters of a binding's query string or location. The location contains the encoded arguments.</summary>
    private static BindingRequest ParseBinding(string query)
    {
        var values = HttpUtility.ParseQueryString(query);
        var arguments = Base64Url.IsValid(values["args"])
            ? Base64Url.DecodeFromChars(values["args"])
            : throw Errors.InvalidField("args is malformed");
        return BindingOf(values["src"], values["dstq"], values["dste"], values["key"], FieldTable.Checked(arguments));
    }

    private static ValueWriter WriteBinding(ValueWriter body, BindingRequest binding)
    {
        var location =
            $"/bindings/src={Uri.EscapeDataString(binding.Source)};{(binding.IsToQueue ? "dstq" : "dste")}="
            + $"{Uri.EscapeDataString(binding.Target)};key={Uri.EscapeDataString(binding.Key)};"
            + $"args={Base64Url.EncodeToString(binding.Arguments.Bytes.Span)}";
        return body.Table([
            Field.Of("source", binding.Source),
            Field.Of(binding.IsToQueue ? "destination_queue" : "destination_exchange", binding.Target),
            Field.Of("binding_key", binding.Key),
            Field.Of("arguments", binding.Arguments),
            Field.Of("location", location),
        ]);
    }

    private static async Task<Response> WithoutContentAsync(Task call)
    {
        await call;
        return NoContent;
    }

    private async Task<Response> RespondAsync(string? method, string path, TypedValue body)
    {
        try
        {
            body.Check();
            return await ExecuteAsync(method, path, body);
        }
        catch (AmqpException e) when (!e.IsOfNode())
        {
            var status = e.Code switch
            {
                ReplyCode.AccessRefused => 403,
                ReplyCode.NotFound when path != "/bindings" => 404,
                ReplyCode.PreconditionFailed when method == "PUT" => 409,
                _ => 400,
            };
            return new(status, text => text.Text(e.Message));
        }
    }

    private async Task<Response> ExecuteAsync(string? method, string path, TypedValue body) =>
        (method, path.Split('/', 5)) switch
        {
            ("GET" or "PUT", ["", "queues", var name]) => ResponseOf(
                await _admin.DeclareAsync(
                    new QueueRequest(
                        Addresses.Decode(name),
                        body["durable"].Flag ?? true,
                        body["exclusive"].Flag ?? false,
                        body["auto_delete"].Flag ?? false,
                        ArgumentsOf(body)
                    )
                    {
                        Passive = method == "GET",
                    }
                )
            ),
            ("DELETE", ["", "queues", var name]) => CountOf(await _admin.DeleteQueueAsync(Addresses.Decode(name))),
            ("DELETE", ["", "queues", var name, "messages"]) => CountOf(await _admin.PurgeAsync(Addresses.Decode(name))),
            ("PUT", ["", "exchanges", var name]) => await WithoutContentAsync(
                _admin.DeclareAsync(
                    new ExchangeRequest(
                        Addresses.Decode(name),
                        body["type"].Text ?? "direct",
                        body["durable"].Flag ?? true,
                        body["auto_delete"].Flag ?? false,
                        body["internal"].Flag ?? false,
                        ArgumentsOf(body)
                    )
                )
            ),
            ("DELETE", ["", "exchanges", var name]) => await WithoutContentAsync(_admin.DeleteExchangeAsync(Addresses.Decode(name))),
            ("POST", ["", "bindings"]) => await WithoutContentAsync(
                _admin.BindAsync(
                    BindingOf(
                        body["source"].Text,
                        body["destination_queue"].Text,
                        body["destination_exchange"].Text,
                        body["binding_key"].Text,
                        ArgumentsOf(body)
                    )
                )
            ),
            ("DELETE", ["", "bindings", var location]) => await WithoutContentAsync(
                _admin.BindAsync(
                    ParseBinding(location.Replace("+", "%2B", StringComparison.Ordinal).Replace(';', '&')) with
                    {
                        Unbinds = true,
                    }
                )
            ),
            ("GET", _) when path.Split('?', 2) is ["/bindings", var query] => await ListBindingsAsync(query),
            _ => throw Errors.Unsupported($"the management request {Excerpt.Of($"{method} {path}")}"),
        };

    private async Task<Response> ListBindingsAsync(string query)
    {
        var bindings = await _admin.FindBindingsAsync(ParseBinding(query));
        return new(200, body => bindings.Aggregate(body.List(), WriteBinding).End());
    }

    private sealed record Response(int Status, Action<ValueWriter> WriteBody);
}
