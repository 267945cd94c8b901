using LogCluster.Protocol.Amqp;

namespace LogCluster.Amqp10.Wire;

/// <summary>Reads the fields of a composite value in order. Throws <see cref="AmqpException"/> for a field of the wrong type.</summary>
internal struct FieldList(TypedValue composite)
{
    private ValueReader _items = composite.IsList ? composite.Items : default;
    private int _position;

    public TypedValue Value()
    {
        _position++;
        return _items.Next();
    }

    /// <summary>
    /// Skips one field per argument. The arguments are field names from the specification, and serve only as documentation.
    /// </summary>
    public void Skip(params ReadOnlySpan<string> fields)
    {
        for (var i = 0; i < fields.Length; i++)
            Value();
    }

    public uint? OptionalNumber() =>
        Value() switch
        {
            { IsNull: true } => null,
            { Number: >= 0 and <= uint.MaxValue and var number } => (uint)number,
            _ => throw Invalid("an unsigned integer"),
        };

    public uint Number() => OptionalNumber() ?? throw Invalid("present");

    /// <summary>Reads a boolean whose default is false.</summary>
    public bool Flag() => Value() is { IsNull: false } value && (value.Flag ?? throw Invalid("a boolean"));

    public string? OptionalText() => Value() is { IsNull: false } value ? value.Text ?? throw Invalid("a string") : null;

    public string Text() => OptionalText() ?? throw Invalid("present");

    private readonly AmqpException Invalid(string expected) =>
        Errors.InvalidField($"field {_position} of {composite.Descriptor} must be {expected}");
}
