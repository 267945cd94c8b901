using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;

namespace LogCluster.Rules;

/// <summary>A Confluent Schema Registry REST request, sent over HTTP or the Kafka protocol.</summary>
/// <param name="Target">The URL-encoded path and query string.</param>
public sealed record RegistryCall(string Method, string Target, ReadOnlyMemory<byte> Body = default)
{
    public const string Topic = "_schemas";
    public const string ListenerKey = "schema.registry.listener";
    public const string MediaType = "application/vnd.schemaregistry.v1+json";

    /// <summary>The maximum body size: twice the largest schema, to leave room for JSON escapes.</summary>
    public const int BodyBytesMax = 2 << 20;

    public const int TargetLengthMax = 16 << 10;

    private static readonly JsonSerializerOptions Plain = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    /// <summary>Serializes JSON to UTF-8 with minimal escaping.</summary>
    public static byte[] BytesOf(JsonNode json) => Encoding.UTF8.GetBytes(json.ToJsonString(Plain));
}

/// <summary>The response to a <see cref="RegistryCall"/>.</summary>
/// <param name="Status">The HTTP status code; 0 if the node has no schema registry.</param>
public readonly record struct RegistryReply(int Status, ReadOnlyMemory<byte> Body)
{
    public static RegistryReply TooLarge =>
        Failure(RegistryError.BodyTooLarge, $"A request may have at most {RegistryCall.BodyBytesMax} bytes.");

    public static RegistryReply Busy => Failure(RegistryError.TooManyCalls, "Too many large requests are in progress. Retry later.");

    public static RegistryReply Of(JsonNode json) => new(200, RegistryCall.BytesOf(json));

    /// <summary>
    /// Creates an error response in the format that Confluent clients expect. The HTTP status is the first three digits of the error code.
    /// </summary>
    public static RegistryReply Failure(RegistryError error, string message) =>
        new(
            (int)error < 1_000 ? (int)error : (int)error / 100,
            RegistryCall.BytesOf(new JsonObject { ["error_code"] = (int)error, ["message"] = message })
        );
}

/// <summary>The error codes of the Confluent Schema Registry API.</summary>
public enum RegistryError
{
    BadRequest = 400,
    Unauthorized = 401,
    NotFound = 404,
    Incompatible = 409,
    BodyTooLarge = 413,
    Misdirected = 421,
    TooManyCalls = 429,
    Internal = 500,
    Forbidden = 40301,
    SubjectNotFound = 40401,
    VersionNotFound = 40402,
    SchemaNotFound = 40403,
    SubjectSoftDeleted = 40404,
    SubjectNotSoftDeleted = 40405,
    VersionSoftDeleted = 40406,
    VersionNotSoftDeleted = 40407,
    SubjectWithoutConfig = 40408,
    SubjectWithoutMode = 40409,
    InvalidSchema = 42201,
    InvalidVersion = 42202,
    InvalidLevel = 42203,
    InvalidMode = 42204,
    NotPermitted = 42205,
    ReferenceExists = 42206,
    InvalidSubject = 42208,
    SchemaTooLarge = 42209,
    StoreFailed = 50001,
    TimedOut = 50002,
    ForwardingFailed = 50003,
}
