using System.Buffers;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;
using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Protocol.Amqp;

namespace LogCluster.Amqp.Management;

/// <summary>A RabbitMQ management API request, independent of its transport.</summary>
/// <param name="Target">
/// The path below <c>/api/</c> and the query string. It remains percent-encoded, because names may contain slashes.
/// </param>
public sealed record ManagementRequest(Caller Caller, string Method, string Target)
{
    /// <summary>
    /// Reads the request body. Invoked at most once, after the permission checks that do not depend on the body have passed.
    /// </summary>
    public Func<Task<ReadOnlyMemory<byte>>> ReadBodyAsync { get; init; } = () => Task.FromResult(ReadOnlyMemory<byte>.Empty);

    /// <summary>
    /// Streams the next part of a 200 response; null if the transport cannot stream. Fails if the client has disconnected. The API call's
    /// result supplies the rest of the body. If that result is an error, the transport aborts the response.
    /// </summary>
    public Func<ReadOnlyMemory<byte>, Task>? SendPartAsync { get; init; }

    /// <summary>Whether logctl or the console sent the request. Their users need only permissions, and no management tag.</summary>
    public bool IsFromTool { get; init; }

    /// <summary>The AMQP listeners of this node.</summary>
    public IReadOnlyList<(string Name, PeerAddress Address)> Listeners { get; init; } = [];

    /// <summary>The percent-decoded segments of the request path.</summary>
    public string[] Path => [.. Target.Split('?')[0].TrimEnd('/').Split('/').Select(Uri.UnescapeDataString)];
}

/// <summary>A management API response: an HTTP status and a JSON body.</summary>
public sealed record ManagementResponse(int Status, ReadOnlyMemory<byte> Body = default)
{
    public static ManagementResponse Done { get; } = new(204);

    public static ManagementResponse Missing { get; } = Error(404, "Object Not Found", "Not Found");

    /// <summary>The relative address of a new binding.</summary>
    public string? Location { get; init; }

    public static ManagementResponse Of(JsonNode body, int status = 200) => Written(json => body.WriteTo(json)) with { Status = status };

    public static ManagementResponse Error(int status, string error, string reason) =>
        Of(new JsonObject { ["error"] = error, ["reason"] = reason }, status);

    /// <summary>Builds the response to a health check.</summary>
    /// <param name="reason">The failure reason, or null if the check passed.</param>
    public static ManagementResponse OfCheck(string? reason) =>
        reason is null ? Of(new JsonObject { ["status"] = "ok" }) : Of(new JsonObject { ["status"] = "failed", ["reason"] = reason }, 503);

    internal static ManagementResponse Stored(bool isNew) => isNew ? new(201) : Done;

    /// <summary>Converts an AMQP error to an HTTP response. As in RabbitMQ, a missing permission also yields status 401.</summary>
    internal static ManagementResponse Of(AmqpException refusal) =>
        refusal.Code switch
        {
            ReplyCode.AccessRefused => Error(401, "not_authorised", refusal.Message),
            ReplyCode.NotFound => Error(404, "not_found", refusal.Message),
            ReplyCode.InternalError or ReplyCode.ResourceError or ReplyCode.ConnectionForced => Error(
                503,
                "service_unavailable",
                refusal.Message
            ),
            _ => Error(400, "bad_request", refusal.Message),
        };

    internal static Utf8JsonWriter WriterOf(IBufferWriter<byte> bytes) =>
        new(bytes, new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping });

    internal static ManagementResponse Written(Action<Utf8JsonWriter> write)
    {
        var bytes = new ArrayBufferWriter<byte>();
        using (var json = WriterOf(bytes))
            write(json);
        return new(200, bytes.WrittenMemory);
    }
}
