namespace LogCluster.RocketMq.Wire;

/// <summary>Rejects one request. The message becomes the remark of the response, and the connection stays open.</summary>
internal sealed class RemotingException(ResponseCode code, string message) : Exception(message)
{
    public ResponseCode Code => code;

    public static RemotingException Invalid(string message) => new(ResponseCode.InvalidParameter, message);

    public static RemotingException Unsupported(string feature) =>
        new(ResponseCode.NotSupported, $"LogCluster does not support {feature}.");

    /// <summary>Converts a Kafka error.</summary>
    /// <param name="action">What failed, as a phrase that follows "Cannot".</param>
    public static RemotingException Of(ErrorCode error, string action, string? detail = null)
    {
        var (code, reason) = error switch
        {
            ErrorCode.TopicAuthorizationFailed or ErrorCode.GroupAuthorizationFailed or ErrorCode.ClusterAuthorizationFailed => (
                ResponseCode.NoPermission,
                "no ACL grants the permission"
            ),
            ErrorCode.MessageTooLarge or ErrorCode.RecordListTooLarge => (
                ResponseCode.MessageIllegal,
                "the message exceeds the topic's max.message.bytes"
            ),
            ErrorCode.InvalidRecord => (ResponseCode.MessageIllegal, "the topic rejects the message, for example for its key or schema"),
            ErrorCode.GroupIdNotFound => (ResponseCode.GroupNotFound, "the group does not exist"),
            ErrorCode.FencedMemberEpoch => (ResponseCode.SystemError, "another consumer holds the lock of the queue"),
            ErrorCode.NonEmptyGroup => (ResponseCode.SystemError, "the group has members or queue locks; stop its consumers first"),
            ErrorCode.InconsistentGroupProtocol => (ResponseCode.NoPermission, "Kafka clients use this group; choose another group name"),
            ErrorCode.PolicyViolation => (ResponseCode.SystemError, "a tenant limit or the memory limit for groups is reached"),
            _ => (error.IsRetriable() ? ResponseCode.Unavailable : ResponseCode.SystemError, $"{error}"),
        };
        return new(code, $"Cannot {action}: {(detail ?? reason).TrimEnd('.')}.");
    }

    /// <summary>Throws the result of <see cref="Of"/>, unless the operation has succeeded.</summary>
    public static void ThrowIfFailed(ErrorCode error, string action, string? detail = null)
    {
        if (error != ErrorCode.None)
            throw Of(error, action, detail);
    }
}
