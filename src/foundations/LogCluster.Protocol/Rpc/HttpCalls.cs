using System.Text.Json.Nodes;
using LogCluster.Core;
using LogCluster.Rules;

namespace LogCluster.Protocol.Rpc;

/// <summary>
/// Converts schema registry and management API requests to and from internal RPC calls. A node without the API yields status 0.
/// </summary>
public static class HttpCalls
{
    public static HttpCall Of(RegistryCall call, string onBehalfOf = "") =>
        new()
        {
            Method = call.Method,
            Target = call.Target,
            Body = call.Body,
            OnBehalfOf = onBehalfOf,
        };

    /// <summary>Returns the response, or the error of the call in the schema registry's error format.</summary>
    public static RegistryReply ToRegistryReply(this RpcResult<HttpReply> result) =>
        result.IsSuccess
            ? new(result.Response.Status, result.Response.Body)
            : result.Code switch
            {
                ErrorCode.UnsupportedVersion => default,
                ErrorCode.MessageTooLarge => RegistryReply.TooLarge,
                ErrorCode.ClusterAuthorizationFailed => RegistryReply.Failure(RegistryError.Forbidden, $"{result.Error.Message}."),
                _ => RegistryReply.Failure(RegistryError.BadRequest, $"{result.Error.Message}."),
            };

    /// <summary>Returns the response, or the error of the call in the management API's error format.</summary>
    public static (int Status, ReadOnlyMemory<byte> Json) ToManagementReply(this RpcResult<HttpReply> result) =>
        result.IsSuccess ? (result.Response.Status, result.Response.Body)
        : result.Code == ErrorCode.UnsupportedVersion ? default((int, ReadOnlyMemory<byte>))
        : (400, RegistryCall.BytesOf(new JsonObject { ["error"] = "bad_request", ["reason"] = result.Error.Message }));
}
