using Google.Protobuf;
using Google.Protobuf.Reflection;
using LogCluster.Core;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Protobuf;

/// <summary>
/// The symbol table of a file and its imports, keyed by full name with a leading dot. Adding a file resolves and validates its names.
/// </summary>
internal sealed class ProtoTypes(WorkBudget workBudget)
{
    public const int NameLengthMax = 1_000;

    private readonly Dictionary<string, ProtoEnum> _enums = new(StringComparer.Ordinal);
    private readonly Dictionary<string, ProtoField> _extensions = new(StringComparer.Ordinal);

    public Dictionary<string, ProtoMessage> Messages { get; } = new(StringComparer.Ordinal);

    /// <summary>The type names in the most recently added file, as they were written and resolved.</summary>
    public List<(string Name, string Scope, string FullName)> Uses { get; } = [];

    /// <summary>The fields and extensions of the most recently added file.</summary>
    public List<(string Scope, ProtoField Field)> Linked { get; } = [];

    /// <summary>The options whose definition is unknown, by their options message. They are printed as they were written.</summary>
    public Dictionary<IMessage, List<ProtoOption>> UnresolvedOptions { get; } = new(ReferenceEqualityComparer.Instance);

    public static string ScopeOf(FileDescriptorProto file) => file.Package.Length == 0 ? "" : $".{file.Package}";

    /// <summary>Adds a file and returns its top-level messages. Its imports must have been added.</summary>
    public List<ProtoMessage> Add(FileDescriptorProto file)
    {
        Uses.Clear();
        Linked.Clear();
        var scope = ScopeOf(file);
        var messages = Declare(scope, file.MessageType, file.EnumType, file);
        foreach (var message in messages.SelectMany(message => message.WithNested))
        {
            foreach (var field in message.Descriptor.Field)
                AddField(message, Link(field, field.Name, message.Name, file));
            if (
                message.Descriptor.Options?.MapEntry == true
                && message.Descriptor.Field is not [{ Number: 1, TypeName: "" }, { Number: 2 }]
            )
                throw new SchemaException($"The map {message} requires a key that is a number or a string, and a value.");
            AddExtensions(message.Descriptor.Extension, message.Name, file);
        }

        AddExtensions(file.Extension, scope, file);
        foreach (var method in file.Service.SelectMany(service => service.Method))
            (method.InputType, method.OutputType) = (MessageOf(method.InputType, scope).Name, MessageOf(method.OutputType, scope).Name);
        return messages;
    }

    /// <summary>Returns the extension that an option names, or null. A type URL stands for the value field of an Any.</summary>
    public ProtoField? FindExtension(string name, string scope) =>
        name.Split('/') is [_, var typeName] && Messages.GetValueOrDefault($".{typeName}") is { } type
            ? new(name, new() { Number = 2, Type = ProtoKind.Message }, new(), type, null)
            : Candidates(name, scope).Select(_extensions.GetValueOrDefault).FirstOrDefault(found => found is not null);

    private static SchemaException Undefined(string name) => new($"The type {Excerpt.Of(name)} is not defined.");

    private List<ProtoMessage> Declare(
        string scope,
        IList<DescriptorProto> messages,
        IList<EnumDescriptorProto> enums,
        FileDescriptorProto file
    )
    {
        var names = new HashSet<string>(StringComparer.Ordinal);
        foreach (var type in enums)
            _enums[FullName(type.Name)] =
                type.Value.Count > 0 ? new(type, file) : throw new SchemaException($"The enum {type.Name} has no value.");
        List<ProtoMessage> declared = [];
        foreach (var type in messages)
        {
            var name = FullName(type.Name);
            declared.Add(Messages[name] = new(name, type, Declare(name, type.NestedType, type.EnumType, file)));
        }

        return declared;

        string FullName(string name)
        {
            workBudget.Spend(WorkBudget.PartSteps * (long)(scope.Length + name.Length));
            return names.Add(name) ? $"{scope}.{name}" : throw new SchemaException($"The type {Excerpt.Of(name)} is defined twice.");
        }
    }

    /// <summary>Returns the full names that a name may resolve to, from the innermost scope outwards.</summary>
    public IEnumerable<string> Candidates(string name, string scope)
    {
        for (var end = name.StartsWith('.') ? 0 : scope.Length; end >= 0; end = scope.AsSpan(0, end).LastIndexOf('.'))
        {
            workBudget.Spend(4L * (end + name.Length));
            yield return $"{scope.AsSpan(0, end)}.{name.TrimStart('.')}";
        }
    }

    private ProtoMessage MessageOf(string name, string scope) => Messages[Resolve(name, scope, Messages.ContainsKey)];

    private string Resolve(string name, string scope, Func<string, bool> exists)
    {
        Uses.Add((name, scope, Candidates(name, scope).FirstOrDefault(exists) ?? throw Undefined(name)));
        return Uses[^1].FullName;
    }

    private ProtoField Link(FieldDescriptorProto field, string name, string scope, FileDescriptorProto file)
    {
        if (field.Number is < 1 or > ProtoParser.FieldNumberMax || !Enum.IsDefined(field.Type))
            throw new SchemaException($"The field {Excerpt.Of(name)} has an invalid number or type.");
        if (field is { TypeName: "", Type: not (ProtoKind.Message or ProtoKind.Enum or ProtoKind.Group) })
            return new(name, field, file, null, null);
        var type = Resolve(field.TypeName, scope, one => Messages.ContainsKey(one) || _enums.ContainsKey(one));
        var message = Messages.GetValueOrDefault(type);
        var kind =
            message is null ? ProtoKind.Enum
            : field.Type == ProtoKind.Group ? ProtoKind.Group
            : ProtoKind.Message;
        (field.TypeName, field.Type) = (type, kind);
        return new(name, field, file, message, message is null ? _enums[type] : null);
    }

    private void AddField(ProtoMessage message, ProtoField field)
    {
        var type = message.Descriptor;
        workBudget.Spend(type.ReservedRange.Count + type.ReservedName.Count);
        if (message.Fields.ContainsKey(field.Number) || message.Named.GetValueOrDefault(field.Name)?.Name == field.Name)
            throw new SchemaException($"{message} has the name or the number of the field {field.Name} twice.");
        if (
            type.ReservedName.Contains(field.Name)
            || type.ReservedRange.Any(range => field.Number >= range.Start && field.Number < range.End)
        )
            throw new SchemaException($"{message} has reserved the name or the number of the field {field.Name}.");
        message.Fields[field.Number] = message.Named[field.Name] = field;
        Linked.Add((message.Name, field));
        message.Named.TryAdd(field.Descriptor.JsonName, field);
        // The text format names a group by its type.
        if (field.Message?.Descriptor.Name is { } typeName && typeName.Equals(field.Name, StringComparison.OrdinalIgnoreCase))
            message.Named.TryAdd(typeName, field);
    }

    private void AddExtensions(IList<FieldDescriptorProto> fields, string scope, FileDescriptorProto file)
    {
        foreach (var field in fields)
        {
            workBudget.Spend(WorkBudget.PartSteps * (long)scope.Length);
            var (owner, name) = (MessageOf(field.Extendee, scope), $"{scope}.{field.Name}");
            field.Extendee = owner.Name;
            var linked = Link(field, $"[{name[1..]}]", scope, file);
            workBudget.Spend(owner.Descriptor.ExtensionRange.Count);
            if (owner.IsMapEntry || !owner.Descriptor.ExtensionRange.Any(range => field.Number >= range.Start && field.Number < range.End))
                throw new SchemaException($"{owner} allows no extension with the number {field.Number}.");
            Linked.Add((scope, linked));
            owner.Fields[field.Number] = owner.Named[linked.Name] = _extensions[name] = linked;
        }
    }
}

/// <summary>A message with its fields and extensions.</summary>
internal sealed class ProtoMessage(string name, DescriptorProto descriptor, List<ProtoMessage> nested)
{
    public string Name => name;

    public DescriptorProto Descriptor => descriptor;

    public List<ProtoMessage> Nested => nested;

    public Dictionary<int, ProtoField> Fields { get; } = [];

    /// <summary>The fields, keyed by both declared name and JSON name.</summary>
    public Dictionary<string, ProtoField> Named { get; } = new(StringComparer.Ordinal);

    public bool IsMapEntry =>
        descriptor.Options?.MapEntry == true
        && Fields.Count == 2
        && Fields.GetValueOrDefault(1) is { Message: null }
        && Fields.ContainsKey(2);

    /// <summary>The short name of a built-in message of google.protobuf; null for other messages, even with the same name.</summary>
    public string? WellKnownName { get; set; }

    /// <summary>The required fields. Read it only after the schema is loaded.</summary>
    public ProtoField[] Required => field ??= [.. Fields.Values.Where(one => one.IsRequired)];

    public IEnumerable<ProtoMessage> WithNested => nested.SelectMany(inner => inner.WithNested).Prepend(this);

    public SchemaException Missing(ProtoField field) => new($"The required field {field.Name} of {this} is missing.");

    public override string ToString() => name[1..];
}

internal sealed class ProtoEnum(EnumDescriptorProto descriptor, FileDescriptorProto file)
{
    public int FirstNumber => descriptor.Value[0].Number;

    /// <summary>Whether the enum accepts undeclared numbers, as in proto3.</summary>
    public bool IsOpen =>
        file.Syntax is "proto3" or "editions"
        && (descriptor.Options?.Features is { HasEnumType: true } own ? own : file.Options?.Features)?.EnumType
            != FeatureSet.Types.EnumType.Closed;

    public ILookup<int, string> Names { get; } = descriptor.Value.ToLookup(value => value.Number, value => value.Name);

    public ILookup<string, int> Numbers { get; } =
        descriptor.Value.ToLookup(value => value.Name, value => value.Number, StringComparer.Ordinal);
}

/// <summary>
/// A resolved field, with the semantics implied by its syntax or edition features. The name of an extension is in brackets.
/// </summary>
internal sealed class ProtoField(
    string name,
    FieldDescriptorProto descriptor,
    FileDescriptorProto file,
    ProtoMessage? message,
    ProtoEnum? symbols
)
{
    public string Name => name;

    public FieldDescriptorProto Descriptor => descriptor;

    public ProtoMessage? Message => message;

    public ProtoEnum? Symbols => symbols;

    public int Number => descriptor.Number;

    public ProtoKind Kind =>
        message is { IsMapEntry: false }
        && FeaturesWith(set => set.HasMessageEncoding)?.MessageEncoding == FeatureSet.Types.MessageEncoding.Delimited
            ? ProtoKind.Group
            : descriptor.Type;

    public string TypeText => TypeTextOf(descriptor);

    public bool IsNumeric => message is null && Kind is not (ProtoKind.String or ProtoKind.Bytes);

    public bool IsRepeated => descriptor.Label == ProtoLabel.Repeated;

    public bool IsMap => IsRepeated && message is { IsMapEntry: true };

    public bool IsRequired => descriptor.Label == ProtoLabel.Required || Presence == FeatureSet.Types.FieldPresence.LegacyRequired;

    public bool IsPacked =>
        IsRepeated && IsNumeric && (descriptor.Options is { HasPacked: true } options ? options.Packed : file.HasSyntax);

    /// <summary>Whether the field has implicit presence: writers omit zero, so a missing value means zero.</summary>
    public bool IsImplicit =>
        message is null
        && descriptor is { HasOneofIndex: false, HasExtendee: false }
        && (file.Syntax == "proto3" || Presence == FeatureSet.Types.FieldPresence.Implicit);

    public bool RequiresUtf8 =>
        Kind == ProtoKind.String
        && file.HasSyntax
        && FeaturesWith(set => set.HasUtf8Validation)?.Utf8Validation != FeatureSet.Types.Utf8Validation.None;

    public bool IsNullValue => descriptor.TypeName == ".google.protobuf.NullValue" && symbols is not null;

    public int? Oneof => descriptor is { HasOneofIndex: true, Proto3Optional: false } ? descriptor.OneofIndex : null;

    private FeatureSet.Types.FieldPresence? Presence => FeaturesWith(set => set.HasFieldPresence)?.FieldPresence;

    public static string WordOf(ProtoKind kind) => kind.ToString().ToLowerInvariant();

    public static string TypeTextOf(FieldDescriptorProto field) => field.TypeName.Length > 0 ? field.TypeName : WordOf(field.Type);

    /// <summary>Returns whether the text is a valid .proto literal for this field's type. It does not check the numeric range.</summary>
    public bool AcceptsConstant(string text) =>
        Kind switch
        {
            ProtoKind.Bool => text is "true" or "false",
            ProtoKind.Enum => symbols!.Numbers.Contains(text),
            ProtoKind.Float or ProtoKind.Double => text.TrimStart('-') is "inf" or "nan" or [(>= '0' and <= '9') or '.', ..],
            _ => true,
        };

    private FeatureSet? FeaturesWith(Func<FeatureSet, bool> has) =>
        descriptor.Options?.Features is { } own && has(own) ? own
        : file.Options?.Features is { } all && has(all) ? all
        : null;
}
