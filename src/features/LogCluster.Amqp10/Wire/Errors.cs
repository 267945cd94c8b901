using LogCluster.Core;
using LogCluster.Protocol.Amqp;

namespace LogCluster.Amqp10.Wire;

/// <summary>Creates and encodes the error conditions of sections 2.8.15 to 2.8.18.</summary>
internal static class Errors
{
    /// <summary>The maximum size of an error description in bytes, so that the error fits the minimum frame size.</summary>
    private const int DescriptionBytesMax = 380;

    public static AmqpException Of(string condition, string description) =>
        new(ReplyCode.NotAllowed, description) { Condition = condition };

    public static AmqpException Framing(string description) => new(ReplyCode.FrameError, description);

    public static AmqpException InvalidField(string description) => Of("amqp:invalid-field", description);

    public static AmqpException IllegalState(string description) => Of("amqp:illegal-state", description);

    public static AmqpException Deleted(string? address) =>
        new(ReplyCode.NotFound, $"'{address}' was deleted or is in exclusive use, or the selector is too costly")
        {
            Condition = "amqp:resource-deleted",
        };

    public static AmqpException Unsupported(string feature) => new(ReplyCode.NotImplemented, $"this broker does not support {feature}");

    /// <summary>
    /// Returns whether an error is a node failure. Such errors close the whole connection, because clients do not recover individual links.
    /// </summary>
    public static bool IsOfNode(this AmqpException error) => error.Code is ReplyCode.InternalError or ReplyCode.ConnectionForced;

    /// <summary>Returns whether an end or close performative contains an error.</summary>
    public static bool IsReportedBy(TypedValue performative) => !performative[0].IsNull;

    /// <summary>Writes an error field, or an AMQP null if there is no error.</summary>
    public static ValueWriter Error(this ValueWriter writer, AmqpException? error)
    {
        if (error is null)
            return writer.Null();
        writer
            .List(Descriptor.Error)
            .Symbol(error.Condition ?? ConditionOf(error.Code))
            .Text(Excerpt.OfBytes(error.Message, DescriptionBytesMax));
        if (error.InvalidField is { } field)
            writer.Map().Symbol("invalid-field").Symbol(field).End();
        return writer.End();
    }

    private static string ConditionOf(ReplyCode reason) =>
        reason switch
        {
            ReplyCode.ConnectionForced => "amqp:connection:forced",
            ReplyCode.AccessRefused => "amqp:unauthorized-access",
            ReplyCode.NotFound => "amqp:not-found",
            ReplyCode.ResourceLocked => "amqp:resource-locked",
            ReplyCode.PreconditionFailed => "amqp:precondition-failed",
            ReplyCode.FrameError => "amqp:connection:framing-error",
            ReplyCode.SyntaxError => "amqp:decode-error",
            ReplyCode.ResourceError => "amqp:resource-limit-exceeded",
            ReplyCode.NotAllowed => "amqp:not-allowed",
            ReplyCode.NotImplemented => "amqp:not-implemented",
            _ => "amqp:internal-error",
        };
}
