printWidth: 120
# htm drops the white space around a line break, so a new break in a template would join two words on the page.
embeddedLanguageFormatting: "off"
