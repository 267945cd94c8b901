using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;

namespace LogCluster.Rules;

/// <summary>A call of Confluent's REST API for schemas, whether HTTP or Kafka's protocol carries it.</summary>
/// <param name="Target">The path and the query, with their escapes.</param>
public sealed record RegistryCall(string Method, string Target, ReadOnlyMemory<byte> Body = default)
{
    public const string Topic = "_schemas";
    public const string ListenerKey = "schema.registry.listener";
    public const string MediaType = "application/vnd.schemaregistry.v1+json";

    /// <summary>The maximum body size: twice the largest schema, to leave room for JSON escapes.</summary>
    public const int BodyBytesMax = 2 << 20;

    public const int TargetLengthMax = 16 << 10;

    private static readonly JsonSerializerOptions Plain = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    /// <summary>Writes JSON with only the escapes that it needs.</summary>
    public static byte[] BytesOf(JsonNode json) => Encoding.UTF8.GetBytes(json.ToJsonString(Plain));
}

/// <summary>The response to a <see cref="RegistryCall"/>.</summary>
/// <param name="Status">That of HTTP; 0 from a node without a registry.</param>
public readonly record struct RegistryReply(int Status, ReadOnlyMemory<byte> Body)
{
    public static RegistryReply TooLarge =>
        Failure(RegistryError.BodyTooLarge, $"A request may have at most {RegistryCall.BodyBytesMax} bytes.");

    public static RegistryReply Busy => Failure(RegistryError.TooManyCalls, "Too many large requests are in progress. Retry later.");

    public static RegistryReply Of(JsonNode json) => new(200, RegistryCall.BytesOf(json));

    /// <summary>The body that Confluent's clients expect of every failure. The status is the first three digits of the code.</summary>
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
