using Google.Protobuf.Reflection;
using LogCluster.Core;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Protobuf;

/// <summary>
/// Applies protoc's rules for messages, fields and enums to a new file, so that consumers can compile it. Stored and imported schemas are
/// exempt. Throws <see cref="SchemaException"/> for the first violation.
/// </summary>
internal sealed class ProtoRules(FileDescriptorProto file)
{
    private bool IsProto3 => file.Syntax == "proto3";

    public void Validate(List<ProtoMessage> outermost, List<(string Scope, ProtoField Field)> fields)
    {
        Require(!file.Package.StartsWith('.'), file.Package, "a package cannot begin with a dot");
        Require(file.Package.Length < 512 && file.Package.AsSpan().Count('.') <= 100, file.Package, "the package name is too long");
        Require(AreDistinct(file.Dependency), "The file", "it has an import twice");
        Require(
            file.Options?.Features?.FieldPresence != FeatureSet.Types.FieldPresence.LegacyRequired,
            "The file",
            "only a field can be required"
        );
        var messages = outermost.SelectMany(message => message.WithNested).Select(message => message.Descriptor).ToList();
        messages.ForEach(ValidateMessage);
        foreach (var type in file.EnumType.Concat(messages.SelectMany(message => message.EnumType)))
            ValidateEnum(type);
        var extensions = new HashSet<(string, int)>();
        foreach (var (scope, field) in fields)
        {
            ValidateField(field);
            ValidateFeatures(field);
            if (field.Message is { Descriptor.Options.MapEntry: true } entry)
                ValidateMap(scope, field, entry);
            if (field.Descriptor is not { HasExtendee: true } extension)
                continue;
            Require(extensions.Add((extension.Extendee, field.Number)), field.Name, "another extension has the same number");
            Require(!field.IsRequired, field.Name, "an extension cannot be required");
            Require(extension.JsonName == ProtoParser.CamelCase(extension.Name), field.Name, "an extension cannot set json_name");
            var isOption = extension.Extendee.StartsWith(".google.protobuf.", StringComparison.Ordinal);
            Require(!IsProto3 || isOption, field.Name, "proto3 allows extensions only to define options");
        }
    }

    private static void Require(bool condition, string name, string rule)
    {
        if (!condition)
            throw new SchemaException($"{Excerpt.Of(name)} is invalid: {rule}.");
    }

    private static bool AreDistinct<T>(IEnumerable<T> items) => items.All(new HashSet<T>().Add);

    private static bool AreDisjoint(IEnumerable<(int First, int Last)> ranges)
    {
        var sorted = ranges.Order().ToList();
        return sorted.TrueForAll(range => range.First <= range.Last)
            && sorted.Zip(sorted.Skip(1)).All(two => two.First.Last < two.Second.First);
    }

    private static void ValidateMap(string scope, ProtoField field, ProtoMessage entry)
    {
        var hasItsName = entry.Name == $"{scope}.{ProtoParser.CamelCase($"_{field.Name}Entry")}";
        Require(field.IsMap && hasItsName, field.Name, "only a map field can use a map entry type");
        var isKeyValid = entry.Fields[1].Kind is not (ProtoKind.Float or ProtoKind.Double or ProtoKind.Bytes or ProtoKind.Enum);
        Require(isKeyValid, field.Name, "a map key must be an integer, a bool or a string");
        Require(entry.Fields[2].Symbols is null or { FirstNumber: 0 }, field.Name, "the enum of a map value must begin with zero");
    }

    /// <summary>Returns the name of an enum value in generated code: in Pascal case, and without the enum's name as a prefix.</summary>
    private static string GeneratedNameOf(string value, string prefix)
    {
        var (at, matched) = (0, 0);
        value = value.ToLowerInvariant();
        for (; at < value.Length && matched < prefix.Length && (value[at] == '_' || value[at] == prefix[matched]); at++)
            matched += value[at] == '_' ? 0 : 1;
        return ProtoParser.CamelCase($"_{(matched == prefix.Length && value[at..].Trim('_') is { Length: > 0 } rest ? rest : value)}");
    }

    private void ValidateMessage(DescriptorProto message)
    {
        List<(int First, int Last)> ranges =
        [
            .. message.ReservedRange.Select(range => (range.Start, range.End - 1)),
            .. message.ExtensionRange.Select(range => (range.Start, range.End - 1)),
            .. message.Field.Select(field => (field.Number, field.Number)),
        ];
        var (name, isMessageSet) = (message.Name, message.Options?.MessageSetWireFormat == true);
        Require(
            ranges.TrueForAll(range => range.First > 0) && AreDisjoint(ranges),
            name,
            "ranges must be positive, ascending and disjoint"
        );
        Require(
            isMessageSet || message.ExtensionRange.All(range => range.End - 1 <= ProtoParser.FieldNumberMax),
            name,
            "an extension range exceeds the highest field number"
        );
        Require(AreDistinct(message.ReservedName), name, "it reserves a name twice");
        Require(!IsProto3 || message.ExtensionRange.Count == 0, name, "proto3 has no extension ranges");
        Require(!isMessageSet || (!IsProto3 && message.Field.Count == 0), name, "a message set cannot have fields or use proto3");
        Require(
            !file.HasSyntax
                || (message.Options?.Features ?? file.Options?.Features)?.JsonFormat == FeatureSet.Types.JsonFormat.LegacyBestEffort
                || (
                    AreDistinct(message.Field.Select(field => ProtoParser.CamelCase(field.Name)))
                    && AreDistinct(message.Field.Select(field => field.JsonName))
                ),
            name,
            "two fields have the same JSON name"
        );
    }

    private void ValidateEnum(EnumDescriptorProto type)
    {
        var (name, numbers) = (type.Name, type.Value.Select(value => value.Number).Distinct().ToList());
        Require(numbers[0] == 0 || !new ProtoEnum(type, file).IsOpen, name, "the first value of a proto3 or open enum must be zero");
        Require(
            numbers.Count < type.Value.Count ? type.Options?.AllowAlias == true : type.Options?.HasAllowAlias != true,
            name,
            "set allow_alias if, and only if, two values have the same number"
        );
        Require(
            AreDisjoint(type.ReservedRange.Select(range => (range.Start, range.End)).Concat(numbers.Select(number => (number, number)))),
            name,
            "reserved ranges must be ascending, disjoint and unused"
        );
        Require(AreDistinct(type.ReservedName.Concat(type.Value.Select(value => value.Name))), name, "a reserved name is used or repeated");
        var prefix = name.Replace("_", "", StringComparison.Ordinal).ToLowerInvariant();
        var generated = type.Value.Select(value => (Name: GeneratedNameOf(value.Name, prefix), value.Number)).Distinct();
        Require(
            !IsProto3 || AreDistinct(generated.Select(value => value.Name)),
            name,
            "two values differ only in case or in the enum's name as a prefix"
        );
    }

    private void ValidateField(ProtoField field)
    {
        var (name, options) = (field.Name, field.Descriptor.Options);
        Require(field.Number is < 19_000 or > 19_999, name, "Protobuf reserves the numbers 19000 to 19999");
        Require(options?.Packed != true || field is { IsRepeated: true, IsNumeric: true }, name, "only repeated numbers can be packed");
        Require(
            options is not ({ Lazy: true } or { UnverifiedLazy: true }) || field.Kind == ProtoKind.Message,
            name,
            "only a message can be lazy"
        );
        Require(
            options is null or { Jstype: FieldOptions.Types.JSType.JsNormal }
                || field.Kind is ProtoKind.Int64 or ProtoKind.Uint64 or ProtoKind.Sint64 or ProtoKind.Fixed64 or ProtoKind.Sfixed64,
            name,
            "jstype requires a 64-bit integer"
        );
        Require(!IsProto3 || field.Symbols?.IsOpen != false, name, "proto3 cannot use a proto2 or closed enum");
        if (field.Descriptor is not { HasDefaultValue: true, DefaultValue: var value })
            return;
        Require(
            !IsProto3 && field is { IsRepeated: false, IsImplicit: false, Message: null },
            name,
            "proto3 fields, repeated fields and messages cannot have a default"
        );
        Require(field.AcceptsConstant(value), name, "its default has the wrong type");
        if (field.IsNumeric)
            ProtoWire.NumberOf(field, value, mayRound: true);
    }

    private void ValidateFeatures(ProtoField field)
    {
        var (name, options) = (field.Name, field.Descriptor.Options);
        Require(!file.HasEdition || options?.HasPacked != true, name, "editions use features.repeated_field_encoding instead of packed");
        if (options?.Features is not { } features)
            return;
        Require(features is { HasEnumType: false, HasJsonFormat: false }, name, "a field cannot set enum_type or json_format");
        Require(!features.HasUtf8Validation || field.Kind == ProtoKind.String || field.IsMap, name, "utf8_validation requires a string");
        Require(
            features.RepeatedFieldEncoding != FeatureSet.Types.RepeatedFieldEncoding.Packed || field.IsNumeric,
            name,
            "only repeated numbers can be packed"
        );
        var isPlain = field is { IsRepeated: false, Oneof: null, Descriptor.HasExtendee: false };
        Require(!features.HasFieldPresence || isPlain, name, "repeated fields, oneof fields and extensions cannot set field_presence");
        Require(
            features.FieldPresence != FeatureSet.Types.FieldPresence.Implicit || field.Message is null,
            name,
            "a message cannot be implicit"
        );
        Require(!features.HasRepeatedFieldEncoding || field.IsRepeated, name, "repeated_field_encoding requires a repeated field");
        Require(!features.HasMessageEncoding || field is { Message: not null, IsMap: false }, name, "message_encoding requires a message");
    }
}
