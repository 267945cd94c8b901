using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Grpc.Wire;

/// <summary>Rejects one call with a status of RocketMQ's protocol. The gRPC status of such a call is OK.</summary>
internal sealed class StatusException(V2.Code code, string message) : Exception(message)
{
    public static V2.Status Ok { get; } = new() { Code = V2.Code.Ok, Message = "OK" };

    public V2.Status Status => new() { Code = code, Message = Message };

    public static StatusException Unsupported(string feature) => new(V2.Code.Unsupported, $"LogCluster does not support {feature}.");

    /// <summary>Returns the status of a rejection by this project or by the shared RocketMQ code; null for any other exception.</summary>
    public static V2.Status? StatusOf(Exception failure) =>
        failure switch
        {
            StatusException own => own.Status,
            RemotingException shared => new() { Code = CodeOf(shared.Code), Message = shared.Message },
            _ => null,
        };

    private static V2.Code CodeOf(ResponseCode code) =>
        code switch
        {
            ResponseCode.NotSupported => V2.Code.Unsupported,
            ResponseCode.MessageIllegal or ResponseCode.InvalidParameter => V2.Code.BadRequest,
            ResponseCode.Unavailable => V2.Code.HaNotAvailable,
            ResponseCode.NoPermission => V2.Code.Forbidden,
            ResponseCode.TopicNotFound => V2.Code.TopicNotFound,
            ResponseCode.GroupNotFound => V2.Code.ConsumerGroupNotFound,
            ResponseCode.NotFound => V2.Code.NotFound,
            _ => V2.Code.InternalServerError,
        };
}
